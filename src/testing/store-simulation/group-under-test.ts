import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import type { GroupView, MachineEffect, MachineEvent } from '../../protocols/machine.ts'
import { decodeConfiguration, isJoint } from '../../protocols/raft/configuration.ts'
import type { Configuration, NodeId, RaftStatus } from '../../protocols/raft/types.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import {
  ClusterView,
  type MemberStep,
  type RaftInvariant,
  type RaftView,
} from '../invariants/cluster-view.ts'
import { CommittedLog } from '../invariants/committed-log.ts'
import {
  createConsensusInvariants,
  createRaftInvariants,
  createSyncInvariants,
} from '../invariants/raft-invariants.ts'
import { ReplicasEqual } from '../invariants/replicas-equal.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import { Observations } from './observations.ts'
import type { GroupObserver } from '../../cluster/replication/group-shell-options.ts'

export interface GroupUnderTestOptions {
  readonly id: GroupId
  /** The voters of its first configuration. */
  readonly founders: readonly NodeId[]
  /** Default: true. For another model, only the protocol is checked, and {@link GroupUnderTest.log} stays empty. */
  readonly holdsStore?: boolean
  /** Default: Raft. For another protocol, only the invariants that all share are checked. */
  readonly protocol?: ConsensusProtocol | undefined
  /** For a primary-backup group or a chain: its current view, as group 1 has it. */
  readonly syncView?: (() => GroupView | undefined) | undefined
  nowMs(): number
  violated(violation: InvariantViolation): void
  /** Called for every step of every member's state machine. */
  stepped?(step: MemberStep): void
}

/** What the checks need from a node, besides its state machine. */
export interface NodeUnderTest {
  model(): StoreModel | undefined
  /** Whether its disk is nearly full. */
  isFull(): boolean
}

/** Observes one replicated group in a simulation: its replicas' steps, its committed log, and what its clients saw. */
export class GroupUnderTest {
  readonly id: GroupId
  readonly protocol: ConsensusProtocol
  readonly log = new CommittedLog()
  readonly view: ClusterView
  readonly observations: Observations
  /** Counts rare events that some runs should reach. */
  readonly counts = {
    jointChanges: 0,
    learnersAdded: 0,
    votersRemoved: 0,
    snapshotsInstalled: 0,
    /** Replicas created on nodes that had discarded one before. */
    copiesReturned: 0,
    /** Leaderships given up because the node's disk was nearly full, or slow. */
    givenUpFull: 0,
    givenUpSlow: 0,
    /** Reads that a leader answered under its lease, without asking its followers. */
    leaseReads: 0,
    /** Epochs begun, and replicas that left and joined the in-sync set. */
    epochs: 0,
    leftSync: 0,
    joinedSync: 0,
  }
  readonly #options: GroupUnderTestOptions
  readonly #replicas: ReplicasEqual
  #configuration: Configuration
  #configurationIndex = 0

  constructor(options: GroupUnderTestOptions) {
    this.#options = options
    this.id = options.id
    this.protocol = options.protocol ?? 'raft'
    this.#configuration = { voters: options.founders }
    this.#replicas = new ReplicasEqual(this.log)
    const violated = (violation: InvariantViolation): void => options.violated(this.#withGroupId(violation))
    this.view = new ClusterView(options.founders, invariantsOf(options), violated)
    this.observations = new Observations({ monotonicMs: () => options.nowMs() }, violated)
  }

  /** The newest committed configuration. */
  get configuration(): Configuration {
    const { syncView } = this.#options
    return syncView === undefined ? this.#configuration : { voters: syncView()?.members ?? [] }
  }

  get syncView(): GroupView | undefined {
    return this.#options.syncView?.()
  }

  /** Call it when a node opens its replica. Returns the observer to which that must report. */
  observe(node: NodeId, { model, isFull }: NodeUnderTest): GroupObserver {
    if (this.view.members.get(node)?.hasGivenUp === true) this.counts.copiesReturned++
    const life = this.view.started(node)
    const applied = (index: number): void => {
      const state = model()
      if (state === undefined || this.view.members.get(node)?.life !== life) return
      this.#report(this.#replicas.checkApplied(node, index, state))
    }
    return {
      ...(this.protocol !== 'raft' && { opened: (restored) => this.view.opened(node, restored) }),
      stepped: (event, effects, raft) => {
        const step = this.#stepped(node, life, event, effects, raft)
        if (step !== undefined) this.#count(step, isFull)
      },
      givenUp: () => this.view.givenUp(node),
      applied,
      restored: (snapshot) => applied(snapshot.index),
    }
  }

  /** Compares a replica's entire state with the reference. It must have applied the whole log. */
  checkWhole(node: NodeId, index: number, model: StoreModel): InvariantViolation | undefined {
    const violation = this.#replicas.checkWhole(node, index, model)
    return violation && this.#withGroupId(violation)
  }

  /** Checks and records a member's step, and the entries that it applies. Ignores a step from before a restart. */
  #stepped(
    node: NodeId,
    life: number,
    event: MachineEvent,
    effects: readonly MachineEffect[],
    raft: RaftView,
  ): MemberStep | undefined {
    if (this.view.members.get(node)?.life !== life) return undefined
    const nowMs = this.#options.nowMs()
    const step = this.view.stepped(nowMs, node, event, effects, raft)
    for (const effect of effects) {
      if (effect.type !== 'apply') continue
      if (this.#options.holdsStore !== false) this.log.add(nowMs, effect.entries)
      for (const { index, kind, data } of effect.entries)
        if (kind === 'configuration' && index > this.#configurationIndex)
          this.#configurationCommitted(decodeConfiguration(data), index)
    }
    if (this.#configurationIndex === 0 && this.#configuration.voters.length === 0)
      this.#configuration = step.after.configuration
    this.#options.stepped?.(step)
    return step
  }

  #count({ event, before, effects, after }: MemberStep, isFull: () => boolean): void {
    const { counts } = this
    if (event.type === 'snapshotInstalled') counts.snapshotsInstalled++
    if (event.type === 'view' && after.role === 'leader') this.#countView(before, after)
    if (before?.role !== 'leader') return
    if (event.type === 'setEligible' && !event.eligible) {
      if (isFull()) counts.givenUpFull++
      else counts.givenUpSlow++
    }
    // A lone voter needs no lease.
    const isAnswered = effects.some(({ type }) => type === 'readReady')
    if (event.type === 'read' && isAnswered && after.configuration.voters.length > 1) counts.leaseReads++
  }

  #countView(before: RaftStatus | undefined, { term, configuration: { voters } }: RaftStatus): void {
    if (before?.role !== 'leader' || before.term !== term) this.counts.epochs++
    const earlier = before?.configuration.voters ?? voters
    this.counts.leftSync += earlier.filter((id) => !voters.includes(id)).length
    this.counts.joinedSync += voters.filter((id) => !earlier.includes(id)).length
  }

  #configurationCommitted(next: Configuration, index: number): void {
    const before = this.#configuration
    this.#configuration = next
    this.#configurationIndex = index
    if (isJoint(next)) this.counts.jointChanges++
    const learned = (next.learners ?? []).filter((id) => before.learners?.includes(id) !== true)
    this.counts.learnersAdded += learned.length
    const gone = before.voters.filter((id) => !next.voters.includes(id))
    this.counts.votersRemoved += gone.length
  }

  #report(violation: InvariantViolation | undefined): void {
    if (violation !== undefined) this.#options.violated(this.#withGroupId(violation))
  }

  #withGroupId(violation: InvariantViolation): InvariantViolation {
    if (this.id === 1) return violation
    const { invariant, explanation, message } = violation
    const what = message.slice(invariant.length + 2)
    return new InvariantViolation(invariant, `group ${this.id}: ${what}`, explanation)
  }
}

function invariantsOf({ syncView, protocol = 'raft' }: GroupUnderTestOptions): RaftInvariant[] {
  if (syncView !== undefined) return createSyncInvariants(syncView)
  return protocol === 'raft' ? createRaftInvariants() : createConsensusInvariants()
}
