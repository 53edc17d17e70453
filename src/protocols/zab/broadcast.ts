import { encodeConfiguration, isJoint, leaveJoint, stepTowards } from '../raft/configuration.ts'
import type { Configuration, EntryKind } from '../raft/types.ts'
import { HandOver } from '../raft/hand-over.ts'
import type { LearnerHandler } from './learner-handler.ts'
import type { Learners } from './learners.ts'
import type { ZabCore } from './zab-core.ts'
import { admitChange, admitProposal, Uncommitted } from '../raft/proposals.ts'

/**
 * Zab's phases 2 and 3 at the leader: it proposes its history, and then new entries. The history ends with an empty
 * entry of the new epoch, which represents NEWLEADER in the log. The leader takes no proposal until a quorum has
 * accepted that entry (primary integrity, paper section III).
 */
export class Broadcast {
  readonly handOver: HandOver
  readonly #core: ZabCore
  readonly #learners: Learners
  readonly #newLeaderIndex: number
  readonly #uncommitted: Uncommitted
  #announceAtMs = Number.POSITIVE_INFINITY
  /** True while a configuration is uncommitted, or still needs its follow-up. */
  #isChanging: boolean

  constructor(core: ZabCore, learners: Learners) {
    this.#core = core
    this.#learners = learners
    // As in ZooKeeper when a reconfiguration removes the leader, the heir skips only the election.
    this.handOver = new HandOver(core, learners, {
      isReady: (id) => {
        const heir = learners.handler(id)
        return heir?.phase === 'broadcast' && heir.acceptedIndex >= core.log.lastIndex
      },
      tell: (id) => learners.handler(id)?.session?.send({ kind: 'HANDOVER' }),
    })
    this.#isChanging = core.configurationIndex > core.commitIndex || isJoint(core.configuration)
    this.#newLeaderIndex = core.log.lastIndex + 1
    this.#uncommitted = new Uncommitted(core)
    // The epoch and the end of its history reach the disk in one write.
    core.enterEpoch()
    this.#append('empty', [new Uint8Array(0)])
    for (const learner of learners.handlers()) learner.synchronise()
  }

  get nextDeadlineMs(): number {
    return Math.min(this.#announceAtMs, this.handOver.nextDeadlineMs)
  }

  tick(): void {
    this.handOver.tick()
    this.#followUpChange()
    if (this.#core.nowMs >= this.#announceAtMs) this.#announce()
  }

  /** Recounts the uncommitted bytes after a snapshot has moved the commit index. */
  recount(): void {
    this.#uncommitted.recount()
  }

  /** Proposes commands (step l.3.1). */
  propose(id: number, data: readonly Uint8Array[]): void {
    if (admitProposal(this.#core, this.#uncommitted, id, data, this.handOver.isInProgress))
      this.#append('command', data)
  }

  /** Starts a membership change, one at a time. Every member uses the newest configuration in its history. */
  changeConfiguration(id: number, target: Configuration): void {
    const core = this.#core
    const changeRefusal = this.#isChanging ? 'in-progress' : undefined
    const reason = this.handOver.isInProgress ? 'transferring' : changeRefusal
    if (admitChange(core, this.#uncommitted, id, target, reason))
      this.#appendConfiguration(stepTowards(core.configuration, target))
  }

  acknowledged(learner: LearnerHandler, kind: 'ACK' | 'ACK-LD', index: number): void {
    learner.acknowledged(kind, index)
    this.commit()
    if (this.#core.role === 'leader') learner.commitLeader()
    learner.propose()
    this.handOver.proceed()
  }

  /** Commits what a quorum has accepted (steps l.2.2 and l.3.2). */
  commit(): void {
    const core = this.#core
    const index = core.quorum.acknowledged(this.#learners.acceptedIndexOf)
    if (index <= core.commitIndex || index < this.#newLeaderIndex) return
    this.#uncommitted.commitTo(index)
    if (core.role !== 'leader') {
      core.becomeLeader()
      for (const learner of this.#learners.handlers()) learner.commitLeader()
    }
    this.#followUpChange()
    this.#announceAtMs = Math.min(this.#announceAtMs, core.nowMs + core.options.announceDelayMs)
    if (core.nowMs >= this.#announceAtMs) this.#announce()
  }

  #announce(): void {
    this.#announceAtMs = Number.POSITIVE_INFINITY
    for (const learner of this.#learners.handlers()) learner.commit()
  }

  #append(kind: EntryKind, data: readonly Uint8Array[]): void {
    this.#uncommitted.append(kind, data)
    if (kind === 'configuration') this.#learners.configurationChanged(0)
    for (const learner of this.#learners.handlers()) learner.propose()
  }

  #appendConfiguration(configuration: Configuration): void {
    this.#isChanging = true
    this.#append('configuration', [encodeConfiguration(configuration)])
  }

  #followUpChange(): void {
    const { role, configuration, configurationIndex, commitIndex, isVoter, isEligible } = this.#core
    if (!this.#isChanging || role !== 'leader' || commitIndex < configurationIndex) return
    if (isJoint(configuration)) {
      if (!this.handOver.isInProgress) this.#appendConfiguration(leaveJoint(configuration))
      return
    }
    this.#isChanging = false
    this.#learners.configurationCommitted()
    if (!isVoter) this.#resign()
    else if (!isEligible) this.handOver.giveWay()
  }

  #resign(): void {
    for (const learner of this.#learners.handlers()) learner.commit()
    const heir = this.handOver.resign()
    if (heir !== undefined) this.handOver.transferTo(heir)
  }
}
