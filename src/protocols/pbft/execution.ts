import type { Entry, NodeId } from '../raft/types.ts'
import type { MessageOf, Operation } from './messages.ts'
import type { Peer, Replica } from './replica.ts'
import { reachedBy } from './roster.ts'
import type { Slot } from './slot-log.ts'

const noData = new Uint8Array(0)

/**
 * Executes the committed slots in order, and keeps the checkpoints (OSDI section 4.3).
 *
 * A checkpoint here is the digest of the log, which costs nothing; it moves the watermarks. Snapshots are rare checkpoints with the state. One is taken at the slot
 * where f + 1 replicas have wished for it since the last.
 */
export class Execution {
  /** Of the last snapshot that was agreed on, taken here or not. */
  snapshotIndex: number
  /** Whose wishes for the next snapshot are executed. */
  readonly snapshotRequests = new Set<NodeId>()
  readonly #replica: Replica
  readonly #served: (slot: Slot) => void
  readonly #checkpoints = new Map<NodeId, MessageOf<'checkpoint'>>()
  #own: MessageOf<'checkpoint'>

  /** `served` is told of each request that its client did sign. */
  constructor(replica: Replica, served: (slot: Slot) => void) {
    const { index, digest } = replica.log.start
    this.#replica = replica
    this.#served = served
    this.snapshotIndex = index
    this.#own = { kind: 'checkpoint', index, digest }
  }

  run(): void {
    const replica = this.#replica
    if (replica.committed === replica.executed) return
    let entries: Entry[] = []
    for (const slot of replica.log.slice(replica.executed, replica.committed)) {
      const { index, operation } = slot
      entries.push(entryOf(slot))
      replica.executed = index
      if (!replica.keys.isRequested(operation)) continue
      this.#served(slot)
      if (!this.#completesWishes(operation)) continue
      replica.emit({ type: 'apply', entries })
      replica.emit({ type: 'takeSnapshot' })
      entries = []
      this.#snapshotAt(index)
    }
    if (entries.length > 0) replica.emit({ type: 'apply', entries })
    this.#takeCheckpoint()
  }

  /** The state was replaced by the snapshot at the start of the log. */
  restored(): void {
    const replica = this.#replica
    replica.executed = replica.log.start.index
    replica.committed = Math.max(replica.committed, replica.executed)
    replica.lowWatermark = replica.executed
    this.#snapshotAt(replica.executed)
    this.#takeCheckpoint()
  }

  receiveCheckpoint(from: NodeId, message: MessageOf<'checkpoint'>): void {
    if (message.index <= (this.#checkpoints.get(from)?.index ?? 0)) return
    this.#checkpoints.set(from, message)
    this.#stabilize()
  }

  retransmit({ id, status }: Peer): void {
    if (status.lowWatermark < this.#own.index) this.#replica.send(id, this.#own)
  }

  /** A wish from before the last snapshot is spent, however often a primary orders it. */
  #completesWishes({ kind, client }: Operation): boolean {
    if (kind !== 'snapshot' || client === undefined || client.timestamp < this.snapshotIndex) return false
    return this.snapshotRequests.add(client.id).size >= this.#replica.roster.weak
  }

  #snapshotAt(index: number): void {
    this.snapshotIndex = index
    this.snapshotRequests.clear()
  }

  #takeCheckpoint(): void {
    const replica = this.#replica
    const index = Math.max(
      this.snapshotIndex,
      replica.executed - (replica.executed % replica.checkpointInterval),
    )
    if (index <= this.#own.index) return
    this.#own = { kind: 'checkpoint', index, digest: replica.log.digestAt(index) as string }
    replica.multicast(this.#own)
    this.#stabilize()
  }

  /** A later checkpoint stands for the earlier ones. One that contradicts this replica's log counts for nothing. */
  #stabilize(): void {
    const replica = this.#replica
    const own = this.#own.index
    const indexes = [...this.#checkpoints.values(), this.#own].map(({ index, digest }) =>
      index > own ? own : digest === replica.log.digestAt(index) ? index : 0,
    )
    replica.lowWatermark = Math.max(replica.lowWatermark, reachedBy(replica.roster.quorum, indexes))
  }
}

export function entryOf({ index, operation: { view, kind, data } }: Slot): Entry {
  return kind === 'command'
    ? { index, term: view, kind, data }
    : { index, term: view, kind: 'empty', data: noData }
}
