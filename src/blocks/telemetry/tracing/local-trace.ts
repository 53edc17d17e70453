import type { TraceContext } from '../../../core/contracts/trace-context.ts'
import type { TracedOperation } from '../../../core/contracts/tracing.ts'
import type { RandomIds } from './random-ids.ts'

/** The tracer to which a trace belongs. */
export interface TraceHome {
  readonly ids: RandomIds
  /** The fraction of traces that are sampled, from 0 to 1. */
  readonly share: number
  readonly program: string
  /** Notes that other processes know this trace's id from now on. */
  tell(trace: LocalTrace): void
}

/** The most ended operations that a trace buffers in one process. Later ones are dropped. */
const maxOperations = 1_000
/** Shared by all traces without ended operations, to save an allocation. */
const none: TracedOperation[] = []

/** The part of a trace in this process. Most traces are discarded at their end, so the id is created on demand. */
export class LocalTrace {
  readonly home: TraceHome
  /** Whether the trace will be exported: it was sampled by its id or by the caller, or chosen for its outcome. */
  isKept: boolean
  /** Whether other processes know the trace's id, and so may still choose to keep it. */
  isKnown = false
  /** The number of operations that have begun and not ended. */
  inFlight = 0
  /** The number of operations dropped because the trace was full. */
  dropped = 0
  /** The newest call to another server. */
  lastCall: TracedOperation | undefined
  /** The operations that have ended, and are neither exported nor discarded yet. */
  ended = none
  /** 32 random bits of the id. The trace is sampled if they are among the highest `share` of all values. */
  readonly #draw: number
  #id: string | undefined

  constructor(home: TraceHome, remote: TraceContext | undefined) {
    this.home = home
    this.#id = remote?.traceId
    this.#draw = remote === undefined ? home.ids.number() : drawOf(remote.traceId)
    const isSampledByCaller = remote !== undefined && (remote.flags & 1) === 1
    this.isKept = isSampledByCaller || this.#draw >= (1 - home.share) * 2 ** 32
  }

  /** The 16 bytes of the id are 9 random ones, the 4 of `#draw`, and 3 more random ones. */
  get id(): string {
    this.#id ??= `${this.home.ids.next(9)}${this.#draw.toString(16).padStart(8, '0')}${this.home.ids.next(3)}`
    return this.#id
  }

  /** Buffers an ended operation, or returns false if the trace is full. Parents always fit, to keep the tree whole. */
  add(operation: TracedOperation, { above, isParent }: Place): boolean {
    if (this.ended.length >= maxOperations && !isParent) return false
    if (above !== undefined) above.isParent = true
    if (this.ended === none) this.ended = [operation]
    else this.ended.push(operation)
    return true
  }

  /** Removes the ended operations from the trace, and returns them. */
  take(): readonly TracedOperation[] {
    const { ended } = this
    this.ended = none
    return ended
  }
}

/** The top 32 of a trace id's 56 bits that the W3C standard makes random. OpenTelemetry samples by the same bits. */
function drawOf(traceId: string): number {
  return Number.parseInt(traceId.slice(18, 26), 16)
}

/** An operation's position in its trace, with its timing. It is the operation's trace context. */
export class Place implements TraceContext {
  readonly trace: LocalTrace
  /** The parent in this process. Undefined if the operation began the trace, or was called from another process. */
  readonly above: Place | undefined
  /** The operation in another process that called this one or its local root. */
  readonly remote: TraceContext | undefined
  readonly startedMs: number
  durationMs = 0
  /** The event loop's total idle time at the start. After the end, its idle time during the operation. */
  idleMs = 0
  /** Whether the trace holds a child of this operation. */
  isParent = false
  /** Whether the operation was recorded while it was still running. */
  isUnfinished = false
  #spanId: string | undefined

  constructor(
    trace: LocalTrace,
    above: Place | undefined,
    remote: TraceContext | undefined,
    startedMs: number,
  ) {
    this.trace = trace
    this.above = above
    this.remote = above === undefined ? remote : above.remote
    this.startedMs = startedMs
  }

  /** Reading the id marks the trace as known to other processes, since it is read in order to be sent. */
  get traceId(): string {
    if (!this.trace.isKnown) this.trace.home.tell(this.trace)
    return this.trace.id
  }

  get spanId(): string {
    this.#spanId ??= this.trace.home.ids.next(8)
    return this.#spanId
  }

  /** The W3C trace flags: "random id" (2), plus "sampled" (1) once the trace is kept. */
  get flags(): number {
    return this.trace.isKept ? 3 : 2
  }

  get state(): string | undefined {
    return this.remote?.state
  }

  get program(): string {
    return this.trace.home.program
  }

  get baggage(): string | undefined {
    return this.remote?.baggage
  }
}
