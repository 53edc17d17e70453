import type { TraceContext } from '../../../core/contracts/trace-context.ts'
import type { TracedOperation } from '../../../core/contracts/tracing.ts'
import type { RandomIds } from './random-ids.ts'

/** What the traces of a process have in common. */
export interface TraceHome {
  readonly ids: RandomIds
  /** Share of the traces that are sampled: 0..1. */
  readonly share: number
  readonly program: string
  /** Other processes know of this trace from now on. */
  tell(trace: LocalTrace): void
}

/** Those of one trace in one process that wait for its end; what comes after them is left out. */
const maxOperations = 1_000
const none: TracedOperation[] = []

/** Operations of one trace in this process. Most are forgotten at their end, so they get an id only when somebody asks for it. */
export class LocalTrace {
  readonly home: TraceHome
  /** From the start, by its id or because who called has said so, or for what came of it. */
  isKept: boolean
  /** To other processes, which may ask for it. */
  isKnown = false
  underWay = 0
  /** Operations that found the trace full. */
  dropped = 0
  /** The newest call to another server. */
  lastCall: TracedOperation | undefined
  /** Ended, and neither kept nor dropped yet. */
  ended = none
  readonly #draw: number
  #id: string | undefined

  constructor(home: TraceHome, remote: TraceContext | undefined) {
    this.home = home
    this.#id = remote?.traceId
    this.#draw = remote === undefined ? home.ids.number() : drawOf(remote.traceId)
    const isAsked = remote !== undefined && (remote.flags & 1) === 1
    this.isKept = isAsked || this.#draw >= (1 - home.share) * 2 ** 32
  }

  get id(): string {
    this.#id ??= `${this.home.ids.next(9)}${this.#draw.toString(16).padStart(8, '0')}${this.home.ids.next(3)}`
    return this.#id
  }

  /** False: the trace is full. Parents end last, and still get in: without them the trace would fall apart. */
  add(operation: TracedOperation, { above, isParent }: Place): boolean {
    if (this.ended.length >= maxOperations && !isParent) return false
    if (above !== undefined) above.isParent = true
    if (this.ended === none) this.ended = [operation]
    else this.ended.push(operation)
    return true
  }

  take(): readonly TracedOperation[] {
    const { ended } = this
    this.ended = none
    return ended
  }
}

/** The highest 32 of the 56 bits that are random in the ids of all systems that keep to the standard. OpenTelemetry samples by the same bits, from above. */
function drawOf(traceId: string): number {
  return Number.parseInt(traceId.slice(18, 26), 16)
}

/** The place of an operation in its trace. */
export class Place implements TraceContext {
  readonly trace: LocalTrace
  /** `undefined` for what came from elsewhere, or began the trace. */
  readonly above: Place | undefined
  /** The operation elsewhere that asked for this, or for the one above. */
  readonly remote: TraceContext | undefined
  readonly startedMs: number
  durationMs = 0
  /** The loop's total idle time at the start. After the end, its idle time during the operation. */
  idleMs = 0
  /** The trace holds an operation right below this one. */
  isParent = false
  /** Recorded while it still ran. */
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

  /** Whoever reads it tells others. */
  get traceId(): string {
    if (!this.trace.isKnown) this.trace.home.tell(this.trace)
    return this.trace.id
  }

  get spanId(): string {
    this.#spanId ??= this.trace.home.ids.next(8)
    return this.#spanId
  }

  /** Those asked from now on keep what is kept here. The id is random. */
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
