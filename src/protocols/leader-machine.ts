import { assert, unreachable } from '../core/base/assert.ts'
import type { MachineEvent } from './machine.ts'
import { type ForwardedReads, refuseReadIndex } from './raft/read-index.ts'
import type { Configuration, Entry, Message, NodeId, SnapshotMeta } from './raft/types.ts'
import type { MemberCore } from './raft/member-core.ts'

type Of<Union, Type> = Extract<Union, { type: Type }>
type SharedEvent = Of<MachineEvent, 'applied' | 'read' | 'compacted' | 'view' | 'snapshotWanted' | 'request'>

/**
 * The base class of Raft, Paxos, Zab, primary-backup and chain, which share their reads, compaction and snapshot
 * transfer. PBFT cannot use it, since its leader may lie.
 */
export abstract class LeaderMachine {
  protected abstract readonly core: MemberCore
  protected abstract readonly forwardedReads: ForwardedReads

  /** Confirms reads while this member leads. */
  protected abstract get reader(): { read(from: NodeId, id: number): void } | undefined
  /** The round that a snapshot chunk carries; `undefined` when this member sends none. */
  protected abstract get sentRound(): number | undefined
  /** The round that a reply to `sender` acknowledges. */
  protected abstract heardRound(sender: NodeId): number

  /** The configuration in effect. */
  get configuration(): Configuration {
    return this.core.configuration
  }

  /** The configuration for a snapshot at `index`, which must not be before the last `applied` event. */
  configurationAt(index: number): Configuration {
    return this.core.configurationAt(index)
  }

  /** The term of the entry at `index`, or `undefined` outside the log. The one just before `firstIndex` is known. */
  term(index: number): number | undefined {
    return this.core.log.term(index)
  }

  entriesAfter(index: number): readonly Entry[] {
    return this.core.log.entriesAfter(index)
  }

  /** Builds a chunk's message for `sendSnapshot`, or `undefined` if this node no longer leads. Send it at once. */
  snapshotMessage(
    to: NodeId,
    transferId: number,
    snapshot: SnapshotMeta,
    offset: number,
    data: Uint8Array,
    done: boolean,
  ): Of<Message, 'installSnapshot'> | undefined {
    const round = this.sentRound
    if (round === undefined) return undefined
    const { id: from, term } = this.core
    return { type: 'installSnapshot', from, to, term, snapshot, transferId, offset, data, done, round }
  }

  /**
   * Builds the reply to an `acceptSnapshot` chunk: `offset` contiguous bytes have arrived. It may be sent at once.
   * The effects of `snapshotInstalled` report the installation itself.
   */
  snapshotReply(
    to: NodeId,
    transferId: number,
    index: number,
    offset: number,
  ): Of<Message, 'installSnapshotReply'> {
    const { id: from, term } = this.core
    return {
      type: 'installSnapshotReply',
      from,
      to,
      term,
      transferId,
      offset,
      installed: false,
      index,
      round: this.heardRound(to),
    }
  }

  protected handleShared(event: SharedEvent): void {
    switch (event.type) {
      case 'applied':
        return this.core.applied(event.index)
      case 'read':
        if (this.reader !== undefined) return this.reader.read(this.core.id, event.id)
        return this.forwardedReads.add(event.id)
      case 'compacted':
        return this.core.compact(event.snapshot, event.keepEntries)
      case 'view':
      case 'snapshotWanted':
        return
      case 'request':
        return assert(false, 'this protocol takes no requests')
      default:
        return unreachable(event)
    }
  }

  protected receiveRead(message: Of<Message, 'readIndex' | 'readIndexReply'>): void {
    if (message.type === 'readIndexReply') this.forwardedReads.answered(message.id, message.index)
    else if (this.reader === undefined) refuseReadIndex(this.core, message.from, message.id)
    else this.reader.read(message.from, message.id)
  }
}
