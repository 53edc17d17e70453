import type { NodeId } from '../raft/types.ts'
import type { Operation } from './messages.ts'
import type { Primary } from './primary.ts'
import type { Replica } from './replica.ts'

interface Pending {
  readonly request: Operation
  readonly timestamp: number
  readonly sinceMs: number
}

/**
 * The client requests that a PBFT replica expects to see executed, one per client (OSDI section 4.1). A backup
 * forwards them to the primary, so a client cannot frame an honest primary as unresponsive. A request is valid for
 * one view.
 */
export class Requests {
  readonly #replica: Replica
  #view = 0
  readonly #pending = new Map<NodeId, Pending>()
  /** Each client's latest timestamp that was executed in this view. */
  readonly #served = new Map<NodeId, number>()
  /** This replica has seen all slots after this index. An earlier request may have been executed without it. */
  #seenAfter: number

  constructor(replica: Replica) {
    this.#replica = replica
    this.#seenAfter = replica.executed
  }

  /** When the oldest pending request arrived, or `Infinity` if there is none. */
  get oldestMs(): number {
    this.#followView()
    let oldestMs = Number.POSITIVE_INFINITY
    for (const { sinceMs } of this.#pending.values()) oldestMs = Math.min(oldestMs, sinceMs)
    return oldestMs
  }

  receive(request: Operation, primary: Primary | undefined): void {
    const replica = this.#replica
    this.#followView()
    if (request.client === undefined || request.view !== replica.view || !replica.isActive) return
    const { id, timestamp } = request.client
    // A timestamp is an index that the client has executed.
    if (timestamp > replica.log.last.index || timestamp <= (this.#served.get(id) ?? -1)) return
    if (request.data.byteLength > replica.options.messageBytesMax || !replica.keys.isRequested(request))
      return
    primary?.order(request, id, timestamp)
    if (timestamp >= this.#seenAfter && !this.#pending.has(id))
      this.#pending.set(id, { request, timestamp, sinceMs: replica.nowMs })
  }

  executed({ view, client }: Operation): void {
    this.#followView()
    if (client === undefined || view !== this.#view) return
    const { id, timestamp } = client
    this.#served.set(id, Math.max(timestamp, this.#served.get(id) ?? 0))
    if ((this.#pending.get(id)?.timestamp ?? 0) <= timestamp) this.#pending.delete(id)
  }

  /** Called when a snapshot has replaced slots. */
  restored(): void {
    this.#seenAfter = this.#replica.executed
    this.#pending.clear()
  }

  tick(): void {
    const replica = this.#replica
    this.#followView()
    if (replica.primary === replica.id) return
    for (const { request, sinceMs } of this.#pending.values())
      if (replica.nowMs - sinceMs >= replica.options.heartbeatMs)
        replica.send(replica.primary, { kind: 'request', operation: request })
  }

  #followView(): void {
    if (this.#view === this.#replica.view) return
    this.#view = this.#replica.view
    this.#pending.clear()
    this.#served.clear()
  }
}
