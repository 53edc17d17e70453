import { decodeMessage } from '../../protocols/paxos/messages.ts'
import { entryOf, noOp, restoredVote } from '../../protocols/paxos/values.ts'
import { decodeConfiguration, isJoint } from '../../protocols/raft/configuration.ts'
import type { Configuration, Entry, Message, NodeId } from '../../protocols/raft/types.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { DiskView, MachineStep, RunSetting } from './subject.ts'

/** Checks the rules of Lamport's "Paxos Made Simple" on messages and disks. Throws an `InvariantViolation`. */
export class PaxosInvariants {
  readonly #setting: RunSetting
  /** By slot, from 1: the entry, and the ballot in which it was first learned. */
  readonly #chosen: { readonly entry: Entry; readonly ballot: number }[] = []
  /** Each member's ballot before its current step. A leader may learn a slot and begin another ballot in one step. */
  readonly #ballots = new Map<NodeId, number>()
  #configuration: Configuration
  #configurationIndex = 0

  constructor(setting: RunSetting) {
    this.#setting = setting
    this.#configuration = { voters: setting.founders }
  }

  check({ id, event, effects, machine }: MachineStep): void {
    if (event.type === 'receive') this.#received(event.message)
    for (const effect of effects) {
      if (effect.type === 'persist') for (const stored of effect.entries) this.#voted(id, stored)
      if (effect.type !== 'apply') continue
      for (const entry of effect.entries) {
        if (entry.index > this.#chosen.length) this.#learned(id, this.#ballots.get(id) ?? 0, entry)
      }
    }
    if (effects.length > 0) this.#ballots.set(id, machine.status().term)
  }

  /** Section 2.5: an acceptor records its answer before it sends it, and a proposer its ballot. */
  #received(envelope: Message): void {
    const { from, term: ballot } = envelope
    const message = envelope.type === 'protocol' ? decodeMessage(envelope.data, ballot) : undefined
    if (message === undefined || message.kind === 'canvass' || message.kind === 'support') return
    if (message.kind === 'promise' && message.first + message.votes.length <= message.last)
      this.#setting.reached('promisesPaged')
    if (message.kind === 'accepted' && message.count > 0 && message.missing > 0)
      this.#setting.reached('acceptedOutOfOrder')
    const promised = this.#setting.diskOf(from).hardState.term
    if (promised >= ballot) return
    const problem = `node ${from} sent ${message.kind} in ballot ${ballot}, but the promise saved on its disk is for ballot ${promised}, so a crash could make it break its Paxos promise`
    throw new InvariantViolation('promises-are-durable', problem)
  }

  /** P2a: once a value is chosen, each vote of a higher ballot is for that value. */
  #voted(id: NodeId, stored: Entry): void {
    const { index, term: ballot } = stored
    const chosen = this.#chosen[index - 1]
    if (chosen === undefined || ballot < chosen.ballot) return
    const entry = entryOf(restoredVote(stored).value, this.#termAt(index - 1))
    const { term, kind, data } = chosen.entry
    if (entry.term === term && entry.kind === kind && Buffer.compare(entry.data, data) === 0) return
    const problem = `in slot ${index}, node ${id} accepts a different value in ballot ${ballot} than ballot ${chosen.ballot} chose; in Paxos, a chosen value must never change`
    throw new InvariantViolation('chosen-value-stays', problem)
  }

  /** Section 2.2: a value is chosen when a majority has accepted it. The voters are those that the slots before it name. */
  #learned(id: NodeId, ballot: number, entry: Entry): void {
    const { index } = entry
    const voteOn = ({ entries }: DiskView): Entry | undefined => entries[index - (entries[0]?.index ?? 0)]
    if (!this.#isTrueOfMajority((disk) => (voteOn(disk)?.term ?? 0) >= ballot)) {
      const problem = `node ${id} learns slot ${index} in ballot ${ballot}, but no majority of [${this.#configuration.voters}] has that vote on disk`
      throw new InvariantViolation('chosen-by-majority', problem)
    }
    const votes = this.#configuration.voters.map((voter) => voteOn(this.#setting.diskOf(voter)))
    const vote = votes.find((each) => each?.term === ballot)
    if (vote !== undefined) this.#checkOrigin(entry, restoredVote(vote).value.term, ballot)
    this.#chosen.push({ entry, ballot })
    if (entry.kind === 'configuration') this.#reconfigured(entry, ballot)
  }

  /**
   * Checks a chosen configuration. Once a joint one ends, the old voters may be switched off, so the new must know
   * it.
   */
  #reconfigured({ index, term, data }: Entry, ballot: number): void {
    const stopIndex = this.#configurationIndex
    const knows = (disk: DiskView): boolean => Math.max(disk.hardState.vote, disk.snapshotIndex) >= stopIndex
    if (isJoint(this.#configuration) && !this.#isTrueOfMajority(knows)) {
      const problem = `slot ${index} removes the old voters before a majority of the new ones has durably stored the reconfiguration in slot ${stopIndex}`
      throw new InvariantViolation('new-voters-stand-alone', problem)
    }
    this.#configuration = decodeConfiguration(data)
    this.#configurationIndex = index
    if (isJoint(this.#configuration) && term < ballot) this.#setting.reached('stopSignsRecovered')
  }

  /** Checks for a "ghost": a value that takes effect after a later ballot than its own (`origin`) has served. */
  #checkOrigin({ index, kind }: Entry, origin: number, ballot: number): void {
    const isGhost = origin < this.#termAt(index - 1)
    if (isGhost && kind !== 'empty') {
      const problem = `a ${kind} of ballot ${origin} takes effect in slot ${index}, after ballot ${this.#termAt(index - 1)} had already taken over: a replaced Paxos leader's uncommitted entry has reappeared`
      throw new InvariantViolation('no-ghosts', problem)
    }
    if (origin === noOp(index).term) this.#setting.reached('gapsFilled')
    else if (isGhost) this.#setting.reached('ghostsVoided')
    else if (origin < ballot) this.#setting.reached('valuesRecovered')
  }

  #termAt(index: number): number {
    return this.#chosen[index - 1]?.entry.term ?? 0
  }

  #isTrueOfMajority(isTrue: (disk: DiskView) => boolean): boolean {
    const { voters } = this.#configuration
    return 2 * voters.filter((voter) => isTrue(this.#setting.diskOf(voter))).length > voters.length
  }
}
