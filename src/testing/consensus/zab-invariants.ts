import { Quorum } from '../../protocols/raft/quorum.ts'
import type { Entry, Message, NodeId } from '../../protocols/raft/types.ts'
import { decodeFrame, frameKinds } from '../../protocols/zab/codec.ts'
import type { Frame } from '../../protocols/zab/packets.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { DiskView, MachineStep, RunSetting } from './subject.ts'

const checkedKinds = new Set<Frame['kind'] | undefined>([
  'NEWEPOCH',
  'ACKEPOCH',
  'DIFF',
  'TRUNC',
  'SNAP',
  'ACK-LD',
  'ACK',
])

/**
 * Checks the steps of Zab's proof (Junqueira, Reed and Serafini, DSN 2011) on the members' disks. There, the hard
 * state's `term` is the accepted epoch, and its `vote` the current epoch.
 */
export class ZabInvariants {
  readonly #setting: RunSetting
  /** By epoch: the leader that made its initial history, and the index at which that ends. */
  readonly #epochs = new Map<number, { readonly leader: NodeId; readonly index: number }>()

  constructor(setting: RunSetting) {
    this.#setting = setting
  }

  check(step: MachineStep): void {
    const { id, event, effects, machine } = step
    if (event.type === 'persisted') this.#checkEpochHasHistory(id)
    if (event.type === 'receive') this.#checkSentMessage(event.message, true)
    for (const effect of effects) {
      if (effect.type === 'send' && effect.after === 0) this.#checkSentMessage(effect.message, false)
      else if (effect.type === 'persist' && event.type !== 'propose')
        this.#checkOneHistory(step, effect.entries)
      else if (effect.type === 'apply' && machine.status().role === 'leader')
        this.#checkCommitIsOnQuorum(step, effect.entries.at(-1) as Entry)
      else if (effect.type === 'peerLostData')
        throw new InvariantViolation(
          'acks-are-durable',
          `node ${effect.peer} has lost log entries that it acknowledged`,
        )
      else if (effect.type === 'proposalsAppended') {
        if (machine.term(machine.status().commitIndex) === effect.term) continue
        const problem = `node ${id} proposes in epoch ${effect.term} before its initial history is committed; a new Zab leader must first commit the log that it inherited`
        throw new InvariantViolation('primary-integrity', problem)
      }
    }
  }

  #checkOneHistory({ id, machine }: MachineStep, [first]: readonly Entry[]): void {
    if (first?.kind !== 'empty' || machine.status().role === 'follower') return
    const other = this.#epochs.get(first.term)
    this.#epochs.set(first.term, { leader: id, index: first.index })
    if (other === undefined) return
    const problem = `nodes ${other.leader} and ${id} both make an initial history for epoch ${first.term}, so that Zab epoch has two leaders`
    throw new InvariantViolation('one-history-an-epoch', problem)
  }

  /** A member's current epoch needs its history on disk, unless a later accepted epoch may have truncated it. */
  #checkEpochHasHistory(id: NodeId): void {
    const disk = this.#setting.diskOf(id)
    const { term: acceptedEpoch, vote: currentEpoch } = disk.hardState
    if (currentEpoch === 0 || currentEpoch < acceptedEpoch) return
    const index = this.#epochs.get(currentEpoch)?.index
    if (index !== undefined && holds(disk, index, currentEpoch)) return
    const problem = `node ${id} has the current epoch ${currentEpoch} on its disk, but not the log entries that the leader of that epoch started with`
    throw new InvariantViolation('epoch-has-history', problem)
  }

  #checkSentMessage(message: Message, hasArrived: boolean): void {
    if (message.type !== 'protocol' || !checkedKinds.has(frameKinds[message.data[0] ?? -1])) return
    const { from, term: epoch } = message
    const frame = decodeFrame(message.data) as Frame
    if (hasArrived && ['DIFF', 'TRUNC', 'SNAP'].includes(frame.kind)) this.#setting.reached(frame.kind)
    const disk = this.#setting.diskOf(from)
    const { term: acceptedEpoch, vote: currentEpoch } = disk.hardState
    if (acceptedEpoch > epoch) return
    const lastIndex = Math.max(disk.snapshotIndex, disk.entries.at(-1)?.index ?? 0)
    const lacksHistory = (frame.kind === 'ACK' || frame.kind === 'ACK-LD') && lastIndex < frame.index
    const lacksCurrentEpoch = frame.kind === 'ACK-LD' && currentEpoch !== epoch
    if (acceptedEpoch === epoch && !lacksHistory && !lacksCurrentEpoch) return
    const problem = `node ${from} sends ${frame.kind} in epoch ${epoch} before it has saved the corresponding state to disk`
    throw new InvariantViolation('acks-are-durable', problem)
  }

  #checkCommitIsOnQuorum({ id, machine }: MachineStep, { index, term }: Entry): void {
    const hasAccepted = (voter: NodeId): number => {
      const disk = this.#setting.diskOf(voter)
      return Number(disk.hardState.vote >= term && holds(disk, index, term))
    }
    if (new Quorum(machine.configuration).acknowledged(hasAccepted) === 1) return
    const problem = `node ${id} commits index ${index} before a quorum has it on disk, with the current epoch ${term}`
    throw new InvariantViolation('commit-is-on-quorum', problem)
  }
}

function holds({ snapshotIndex, entries }: DiskView, index: number, epoch: number): boolean {
  return index <= snapshotIndex || entries[index - (entries[0]?.index ?? 0)]?.term === epoch
}
