import type { Execution } from './execution.ts'
import type { Operation } from './messages.ts'
import type { Replica } from './replica.ts'
import type { Slot } from './slot-log.ts'
import { statements } from './statements.ts'

/** The answer to a `request` event, whose value is a command, or `undefined` for a null request. */
export type RequestAnswer =
  | { readonly isExecuted: true; readonly index: number }
  /** With the outcome `none`, the request will never be executed. */
  | {
      readonly isExecuted: false
      readonly outcome: 'none' | 'unknown'
      readonly reason: 'invalid' | 'overloaded' | 'timeout' | 'overtaken'
    }

interface Call extends Pick<Operation, 'kind' | 'data'> {
  /** The ID of the `request` event. Absent if the replica made the call itself. */
  readonly id?: number
  readonly sinceMs: number
}

const maxCalls = 256
/** In election timeouts: how long a call waits, and how often this replica supports another's snapshot request. */
const callTimeouts = 10
const noData = new Uint8Array(0)

/**
 * A replica acting as PBFT's client (OSDI section 4.1). It sends one request at a time to all replicas, which replace
 * a primary that ignores it.
 */
export class Client {
  readonly #replica: Replica
  readonly #execution: Execution
  readonly #deliver: (request: Operation) => void
  readonly #calls: Call[] = []
  /** The signed request for the first queued call. */
  #request: Operation | undefined
  /** The index of the snapshot after which this replica wants a new one. */
  #wantedAfter: number | undefined
  #supportedSnapshotMs = Number.NEGATIVE_INFINITY

  /** `deliver` passes a request to this replica itself. */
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

  /** Sends a null request, so that all replicas start to time the primary as this one does. */
  nudge(): void {
    if (this.#calls.length === 0)
      this.#calls.push({ kind: 'null', data: noData, sinceMs: this.#replica.nowMs })
  }

  wantSnapshot(): void {
    this.#wantedAfter = this.#execution.snapshotIndex
  }

  executed({ index, operation: { view, client } }: Slot): void {
    const ownClient = this.#request?.client
    if (client?.id !== this.#replica.id || ownClient === undefined || view !== this.#request?.view) return
    if (client.signature === ownClient.signature) this.#finish({ isExecuted: true, index })
    // A request from before a restart has used up the timestamp.
    else if (client.timestamp >= ownClient.timestamp) this.#request = undefined
  }

  /** Called when a snapshot has replaced slots, which may have included the request. */
  restored(): void {
    if (this.#request !== undefined)
      this.#finish({ isExecuted: false, outcome: 'unknown', reason: 'overtaken' })
  }

  tick(): void {
    const { nowMs, options } = this.#replica
    const longAgoMs = nowMs - callTimeouts * options.electionTimeoutMs
    while (this.#calls[0] !== undefined && this.#calls[0].sinceMs < longAgoMs)
      this.#finish({ isExecuted: false, outcome: this.#request ? 'unknown' : 'none', reason: 'timeout' })
    if (this.#request?.view === this.#replica.view) this.#send(this.#request)
    const { snapshotRequests, snapshotIndex } = this.#execution
    if (
      snapshotRequests.size === 0 ||
      this.#wantedAfter === snapshotIndex ||
      this.#supportedSnapshotMs > longAgoMs
    )
      return
    // // Support the request, since one replica alone may need a snapshot. The interval limits what a liar can cause.
    this.#supportedSnapshotMs = nowMs
    this.wantSnapshot()
  }

  /** Signs and sends the next request, if none is in flight in this view. */
  advance(): void {
    const replica = this.#replica
    const { view, executed, id } = replica
    this.#queueSnapshotRequest()
    const call = this.#calls[0]
    // Once a slot of this view is executed, a request of an earlier view never will be.
    if (call === undefined || this.#request?.view === view || replica.log.termAt(executed) !== view) return
    if (call.kind === 'snapshot' && !this.#needsSnapshotRequest) {
      this.#calls.shift()
      this.#request = undefined
      return this.advance()
    }
    const operation = { view, kind: call.kind, data: call.data, client: undefined }
    const signature = replica.keys.sign(statements.request(operation, id, executed))
    this.#request = { ...operation, client: { id, timestamp: executed, signature } }
    this.#send(this.#request)
  }

  get #needsSnapshotRequest(): boolean {
    const { snapshotRequests, snapshotIndex } = this.#execution
    return this.#wantedAfter === snapshotIndex && !snapshotRequests.has(this.#replica.id)
  }

  #queueSnapshotRequest(): void {
    if (this.#needsSnapshotRequest && !this.#calls.some(({ kind }) => kind === 'snapshot'))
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
