import type { NodeId, ProgressStatus } from '../raft/types.ts'
import { type Agreement, maxBatches } from './agreement.ts'
import { type MessageOf, type Operation, maxOperations, type Position } from './messages.ts'
import type { Peer, Replica } from './replica.ts'
import { chain, countFitting, sizeOf, type Slot } from './slot-log.ts'

/** A backup that makes no progress for this many heartbeats gets the pre-prepares again. */
const maxIdleBeats = 2

/**
 * The PBFT primary's work in one view: it assigns sequence numbers to operations, in batches. It never resumes after
 * a restart, since it may have sent more than it wrote to disk.
 */
export class Primary {
  readonly #replica: Replica
  readonly #agreement: Agreement
  readonly #newView: MessageOf<'new-view'>
  /** The index of the null request that begins the view. */
  readonly #openingIndex: number
  #last: Position
  /** The operations that wait for a batch. Their sequence numbers follow the log's end. */
  readonly #queue: Operation[] = []
  #queuedBytes = 0
  /** The last index of each batch that is not yet executed. */
  #batches: number[] = []
  readonly #ordered = new Map<NodeId, { readonly timestamp: number; readonly index: number }>()
  readonly #backups = new Map<NodeId, { index: number; idleBeats: number }>()

  constructor(replica: Replica, agreement: Agreement, newView: MessageOf<'new-view'>) {
    this.#replica = replica
    this.#agreement = agreement
    this.#newView = newView
    this.#last = replica.log.last
    this.#openingIndex = this.#last.index
    replica.multicast(newView, 'durable')
  }

  /** False once the view has ended, or the others have committed what this replica did not order. */
  get isCurrent(): boolean {
    return this.#replica.view === this.#newView.view && this.#replica.log.last.digest === this.#last.digest
  }

  get progress(): Map<NodeId, ProgressStatus> {
    const { log, peers, view } = this.#replica
    const progress = new Map<NodeId, ProgressStatus>()
    for (const peer of peers.values()) {
      const { id, status, heardMs } = peer
      const prePrepared = status.view === view ? status.prePrepared : 0
      const matchIndex = Math.min(log.last.index, Math.max(prePrepared, status.executed))
      const needsSnapshot = matchIndex < log.start.index && this.#replica.isHeard(peer)
      const logState = prePrepared > 0 ? 'replicate' : 'probe'
      progress.set(id, {
        state: needsSnapshot ? 'snapshot' : logState,
        matchIndex,
        nextIndex: log.last.index + 1,
        inflightMessages: this.#batches.filter((index) => index > matchIndex).length,
        lastReplyMs: heardMs,
        hasLostData: false,
      })
    }
    return progress
  }

  propose(id: number, commands: readonly Uint8Array[]): void {
    const replica = this.#replica
    const { view } = replica
    const operations = commands.map((data): Operation => ({ view, kind: 'command', data, client: undefined }))
    const waitingBytes = this.#queuedBytes + replica.log.bytesAfter(replica.executed)
    const bytes = operations.reduce((sum, operation) => sum + sizeOf(operation), waitingBytes)
    if (waitingBytes > 0 && bytes > replica.options.uncommittedBytesMax) {
      replica.emit({ type: 'proposalsDropped', id, reason: 'overloaded' })
      return
    }
    replica.emit({
      type: 'proposalsAppended',
      id,
      firstIndex: this.#nextIndex,
      term: view,
      count: commands.length,
    })
    for (const operation of operations) this.#enqueue(operation)
  }

  /** Orders a client's request at most once, and only one at a time for each client (OSDI section 4.1). */
  order(request: Operation, client: NodeId, timestamp: number): void {
    const last = this.#ordered.get(client)
    if (last !== undefined && (timestamp <= last.timestamp || last.index > this.#replica.executed)) return
    this.#ordered.set(client, { timestamp, index: this.#nextIndex })
    this.#enqueue(request)
  }

  /** Sends as many batches as the window and the watermarks allow. */
  prePrepare(): void {
    const replica = this.#replica
    const { log, options, executed } = replica
    if (this.#queue.length === 0 || executed < this.#openingIndex) return
    this.#batches = this.#batches.filter((index) => index > executed)
    // Use half the range that backups accept, since their checkpoints become stable at different times.
    const limit = replica.lowWatermark + 2 * replica.checkpointInterval
    while (
      this.#queue.length > 0 &&
      log.last.index < limit &&
      this.#batches.length < Math.min(maxBatches, options.inflightMessagesMax) &&
      log.bytesAfter(executed) < options.inflightBytesMax
    ) {
      const count = countFitting((i) => this.#queue[i], limit - log.last.index, options.messageBytesMax)
      const operations = this.#queue.splice(0, count)
      for (const operation of operations) this.#queuedBytes -= sizeOf(operation)
      const slots = chain(log.last, operations)
      replica.write(slots)
      this.#last = log.last
      this.#batches.push(log.last.index)
      replica.multicast(this.#prePrepareOf(slots))
      this.#agreement.prepare()
    }
  }

  /** Resends the new-view or the missing pre-prepares to a backup that has stopped making progress. */
  retransmit({ id, status }: Peer): void {
    const replica = this.#replica
    if (status.view > replica.view) return
    const index = status.view === replica.view ? status.prePrepared : 0
    const backup = this.#backups.get(id) ?? { index, idleBeats: 0 }
    this.#backups.set(id, backup)
    backup.idleBeats = index === backup.index && index < this.#last.index ? backup.idleBeats + 1 : 0
    backup.index = index
    if (backup.idleBeats < maxIdleBeats) return
    backup.idleBeats = 0
    if (index === 0) replica.send(id, this.#newView, 'durable')
    else this.#sendAfter(id, index)
  }

  get #nextIndex(): number {
    return this.#last.index + this.#queue.length + 1
  }

  #enqueue(operation: Operation): void {
    this.#queue.push(operation)
    this.#queuedBytes += sizeOf(operation)
  }

  #sendAfter(to: NodeId, index: number): void {
    const { log, options } = this.#replica
    let after = index
    for (let sent = 0; sent < Math.min(maxBatches, options.inflightMessagesMax); sent++) {
      const first = after + 1
      const count = countFitting((i) => log.at(first + i)?.operation, maxOperations, options.messageBytesMax)
      if (count === 0) return
      this.#replica.send(to, this.#prePrepareOf(log.slice(after, after + count)))
      after += count
    }
  }

  #prePrepareOf(slots: readonly Slot[]): MessageOf<'pre-prepare'> {
    const { index, digest } = slots.at(-1) as Slot
    const operations = slots.map(({ operation }) => operation)
    return { kind: 'pre-prepare', view: this.#newView.view, index, digest, operations }
  }
}
