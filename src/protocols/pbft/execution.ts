import type { Entry, NodeId } from '../raft/types.ts'
import type { MessageOf, Operation } from './messages.ts'
import type { Peer, Replica } from './replica.ts'
import { reachedBy } from './roster.ts'
import type { Slot } from './slot-log.ts'

const noData = new Uint8Array(0)

/**
 * Executes PBFT's committed slots in order, and takes checkpoints (OSDI section 4.3).
 *
 * A checkpoint here is just the log's digest, which is free, and moves the watermarks. Snapshots of the state are
 * rare. One is taken at the slot where f + 1 replicas have requested it since the last one.
 */
export class Execution {
  /** The index of the last agreed snapshot, whether or not this replica took it. */
  snapshotIndex: number
  /** The replicas whose requests for the next snapshot have been executed. */
  readonly snapshotRequests = new Set<NodeId>()
  readonly #replica: Replica
  readonly #served: (slot: Slot) => void
  readonly #checkpoints = new Map<NodeId, MessageOf<'checkpoint'>>()
  #ownCheckpoint: MessageOf<'checkpoint'>

  /** `served` is called for each executed request that has a valid client signature. */
  constructor(replica: Replica, served: (slot: Slot) => void) {
    const { index, digest } = replica.log.start
    this.#replica = replica
    this.#served = served
    this.snapshotIndex = index
    this.#ownCheckpoint = { kind: 'checkpoint', index, digest }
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
      if (!this.#triggersSnapshot(operation)) continue
      replica.emit({ type: 'apply', entries })
      replica.emit({ type: 'takeSnapshot' })
      entries = []
      this.#snapshotAt(index)
    }
    if (entries.length > 0) replica.emit({ type: 'apply', entries })
    this.#takeCheckpoint()
  }

  /** Called after the state was replaced by the snapshot at the start of the log. */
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
    if (status.lowWatermark < this.#ownCheckpoint.index) this.#replica.send(id, this.#ownCheckpoint)
  }

  /** Counts a snapshot request, and returns whether f + 1 are in. Those from before the last snapshot never count. */
  #triggersSnapshot({ kind, client }: Operation): boolean {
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
    if (index <= this.#ownCheckpoint.index) return
    this.#ownCheckpoint = { kind: 'checkpoint', index, digest: replica.log.digestAt(index) as string }
    replica.multicast(this.#ownCheckpoint)
    this.#stabilize()
  }

  /** Raises the low watermark. A later checkpoint covers earlier ones; one that contradicts this log is ignored. */
  #stabilize(): void {
    const replica = this.#replica
    const ownIndex = this.#ownCheckpoint.index
    const indexes = [...this.#checkpoints.values(), this.#ownCheckpoint].map(({ index, digest }) => {
      if (index > ownIndex) return ownIndex
      return digest === replica.log.digestAt(index) ? index : 0
    })
    replica.lowWatermark = Math.max(replica.lowWatermark, reachedBy(replica.roster.quorum, indexes))
  }
}

export function entryOf({ index, operation: { view, kind, data } }: Slot): Entry {
  return kind === 'command'
    ? { index, term: view, kind, data }
    : { index, term: view, kind: 'empty', data: noData }
}
