import type { Execution } from './execution.ts'
import type { Operation } from './messages.ts'
import type { Replica } from './replica.ts'
import type { Slot } from './slot-log.ts'
import { statements } from './statements.ts'

/** The answer to the event `request`, whose value is a command, or `undefined` for a null request. */
export type RequestAnswer =
  | { readonly isExecuted: true; readonly index: number }
  /** `none`: it never will be. */
  | {
      readonly isExecuted: false
      readonly outcome: 'none' | 'unknown'
      readonly reason: 'invalid' | 'overloaded' | 'timeout' | 'overtaken'
    }

interface Call extends Pick<Operation, 'kind' | 'data'> {
  /** Of the event; absent in the replica's own calls. */
  readonly id?: number
  readonly sinceMs: number
}

const maxCalls = 256
/** In election timeouts: how long a call waits, and how often this replica seconds a wish for a snapshot that it does not share. */
const patience = 10
const noData = new Uint8Array(0)

/** A replica as the paper's client: it sends one request at a time to all replicas, which replace a primary that ignores it (OSDI section 4.1). */
export class Client {
  readonly #replica: Replica
  readonly #execution: Execution
  readonly #deliver: (request: Operation) => void
  readonly #calls: Call[] = []
  /** For the first call. */
  #request: Operation | undefined
  /** The snapshot after which this replica wants another. */
  #wantedAfter = -1
  #secondedMs = Number.NEGATIVE_INFINITY

  /** `deliver` gives a request to this replica itself. */
  constructor(replica: Replica, execution: Execution, deliver: (request: Operation) => void) {
    this.#replica = replica
    this.#execution = execution
    this.#deliver = deliver
  }

  call(id: number, command: unknown): void {
    const { nowMs, options } = this.#replica
    const data = command === undefined ? noData : command
    if (!(data instanceof Uint8Array) || data.byteLength > options.messageBytesMax)
      this.#answer(id, { isExecuted: false, outcome: 'none', reason: 'invalid' })
    else if (this.#calls.length >= maxCalls)
      this.#answer(id, { isExecuted: false, outcome: 'none', reason: 'overloaded' })
    else this.#calls.push({ id, kind: command === undefined ? 'null' : 'command', data, sinceMs: nowMs })
  }

  /** Makes all replicas wait for the primary as this one does. */
  nudge(): void {
    if (this.#calls.length === 0)
      this.#calls.push({ kind: 'null', data: noData, sinceMs: this.#replica.nowMs })
  }

  wantSnapshot(): void {
    this.#wantedAfter = this.#execution.snapshotIndex
  }

  executed({ index, operation: { view, client } }: Slot): void {
    const own = this.#request?.client
    if (client?.id !== this.#replica.id || own === undefined || view !== this.#request?.view) return
    if (client.signature === own.signature) this.#finish({ isExecuted: true, index })
    // A request from before a restart has used up the timestamp.
    else if (client.timestamp >= own.timestamp) this.#request = undefined
  }

  /** A snapshot has taken the place of slots, and perhaps of the request's. */
  restored(): void {
    if (this.#request !== undefined)
      this.#finish({ isExecuted: false, outcome: 'unknown', reason: 'overtaken' })
  }

  tick(): void {
    const { nowMs, options } = this.#replica
    const longAgoMs = nowMs - patience * options.electionTimeoutMs
    while ((this.#calls[0]?.sinceMs ?? nowMs) < longAgoMs)
      this.#finish({ isExecuted: false, outcome: this.#request ? 'unknown' : 'none', reason: 'timeout' })
    if (this.#request?.view === this.#replica.view) this.#send(this.#request)
    const { snapshotRequests, snapshotIndex } = this.#execution
    if (snapshotRequests.size === 0 || this.#wantedAfter === snapshotIndex || this.#secondedMs > longAgoMs)
      return
    // One replica may need a snapshot alone. A liar gets no more of them than this allows.
    this.#secondedMs = nowMs
    this.wantSnapshot()
  }

  /** Sends the next request, if it is time. */
  advance(): void {
    const replica = this.#replica
    const { view, executed, id } = replica
    this.#queueRetryHint()
    const call = this.#calls[0]
    // Once a slot of this view is executed, a request of an earlier view never will be.
    if (call === undefined || this.#request?.view === view || replica.log.termAt(executed) !== view) return
    if (call.kind === 'snapshot' && !this.#isWishing) {
      this.#calls.shift()
      this.#request = undefined
      return this.advance()
    }
    const operation = { view, kind: call.kind, data: call.data, client: undefined }
    const signature = replica.keys.sign(statements.request(operation, id, executed))
    this.#request = { ...operation, client: { id, timestamp: executed, signature } }
    this.#send(this.#request)
  }

  get #isWishing(): boolean {
    const { snapshotRequests, snapshotIndex } = this.#execution
    return this.#wantedAfter === snapshotIndex && !snapshotRequests.has(this.#replica.id)
  }

  #queueRetryHint(): void {
    if (this.#isWishing && !this.#calls.some(({ kind }) => kind === 'snapshot'))
      this.#calls.push({ kind: 'snapshot', data: noData, sinceMs: this.#replica.nowMs })
  }

  #send(request: Operation): void {
    this.#replica.multicast({ kind: 'request', operation: request })
    this.#deliver(request)
  }

  #finish(answer: RequestAnswer): void {
    const id = this.#calls.shift()?.id
    this.#request = undefined
    if (id !== undefined) this.#answer(id, answer)
  }

  #answer(id: number, answer: RequestAnswer): void {
    this.#replica.emit({ type: 'answer', id, answer })
  }
}
