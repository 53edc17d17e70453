import type { MachineEffect, MachineEvent } from '../../protocols/machine.ts'
import type { Configuration, NodeId, RaftStatus, RestoredState } from '../../protocols/raft/types.ts'
import { DurableState } from './durable-state.ts'
import { InvariantViolation } from './violation.ts'

/** The parts of a Raft state machine that an invariant can inspect. */
export interface RaftView {
  /** Returns the replica's role, term and log positions. */
  status(): RaftStatus
  /** Returns the term of the entry at `index`, or `undefined` if it is not in the log. */
  term(index: number): number | undefined
}

/** One cluster member, tracked across restarts. */
export class Member {
  readonly id: NodeId
  /** How many times the member has started. */
  life = 0
  /** The member's Raft status after its last step, or `undefined` before the first. */
  status: RaftStatus | undefined
  readonly durable = new DurableState()
  /** Whether the member has begun to discard its replica since it last started. */
  hasGivenUp = false
  /**
   * Whether {@link durable} was initialized from the member's disk at startup, rather than from the state
   * that its protocol reports.
   */
  isReadFromDisk = false

  constructor(id: NodeId) {
    this.id = id
  }
}

/**
 * One event that a member's Raft state machine handled, with the actions that it requested, such as disk
 * writes and messages.
 */
export interface MemberStep {
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
  readonly member: Member
  readonly event: MachineEvent
  readonly effects: readonly MachineEffect[]
  readonly raft: RaftView
  /** The status before this step, or `undefined` for the first step after a start. */
  readonly before: RaftStatus | undefined
  readonly after: RaftStatus
}

/** Whether the member became the leader of a term in this step. */
export function isElected({ before, after }: Pick<MemberStep, 'before' | 'after'>): boolean {
  return after.role === 'leader' && (before?.role !== 'leader' || before.term !== after.term)
}

export interface CommittedEntry {
  readonly term: number
  /** The election term of the leader that first knew this log entry to be committed. */
  readonly inTerm: number
}

export interface Agreement {
  /** Whether a majority of voters agree. A joint configuration needs a majority of both sets. */
  readonly isQuorum: boolean
  readonly voters: readonly NodeId[]
}

/** An invariant that must hold after every step of every member's state machine. */
export interface RaftInvariant {
  readonly name: string
  /** Returns a description of the violation, if any. `cluster` already includes the step. */
  check(step: MemberStep, cluster: ClusterView): string | undefined
  /**
   * Checks the first event that a member handles after a restart, while `member.durable` still describes its
   * disk before the restart.
   */
  checkRestart?(step: MemberStep): string | undefined
}

/** A global view of a Raft group. It records every step of every member, and checks the invariants after each. */
export class ClusterView {
  readonly #members: Map<NodeId, Member>
  readonly #invariants: readonly RaftInvariant[]
  readonly #violated: (violation: InvariantViolation) => void
  readonly #committed: CommittedEntry[] = []
  #steps = 0

  /** Creates a view of these members that calls `violated` when an invariant fails. */
  constructor(
    ids: readonly NodeId[],
    invariants: readonly RaftInvariant[],
    violated: (violation: InvariantViolation) => void,
  ) {
    this.#members = new Map(ids.map((id) => [id, new Member(id)]))
    this.#invariants = invariants
    this.#violated = violated
  }

  /** All members by id, including those that have left the group. */
  get members(): ReadonlyMap<NodeId, Member> {
    return this.#members
  }

  /** The number of events, handled by any member's state machine, that have been checked so far. */
  get steps(): number {
    return this.#steps
  }

  /** The total number of member restarts. */
  get restarts(): number {
    return [...this.#members.values()].reduce((sum, { life }) => sum + Math.max(0, life - 1), 0)
  }

  /** Highest index that any member has known to be committed. */
  get commitIndex(): number {
    return this.#committed.length
  }

  /** Returns the committed entry at `index`, if known. */
  committed(index: number): CommittedEntry | undefined {
    return this.#committed[index - 1]
  }

  /**
   * Returns the voters for which `agrees` is true, and whether they form a quorum. Members that never started
   * do not count.
   */
  agreement({ voters, outgoingVoters = [] }: Configuration, agrees: (member: Member) => boolean): Agreement {
    const hasAgreed = (id: NodeId): boolean => {
      const member = this.#members.get(id)
      return member !== undefined && agrees(member)
    }
    const isMajority = (ids: readonly NodeId[]): boolean => ids.filter(hasAgreed).length * 2 > ids.length
    return {
      isQuorum: isMajority(voters) && (outgoingVoters.length === 0 || isMajority(outgoingVoters)),
      voters: [...new Set([...voters, ...outgoingVoters])].filter(hasAgreed),
    }
  }

  /** Records that a member started, adding it if it is new. Returns its start count. */
  started(id: NodeId): number {
    if (!this.#members.has(id)) this.#members.set(id, new Member(id))
    const member = this.#member(id)
    member.status = undefined
    return ++member.life
  }

  /**
   * Records the state that a member restored from disk. It is needed for protocols that store different
   * election terms than their status reports.
   */
  opened(id: NodeId, { hardState, snapshot, entries }: Omit<RestoredState, 'initialConfiguration'>): void {
    const member = this.#member(id)
    const baseIndex = snapshot?.index ?? 0
    const terms = entries.filter(({ index }) => index > baseIndex).map(({ term }) => term)
    member.durable.restart(hardState.term, hardState.vote, baseIndex, terms)
    member.isReadFromDisk = true
  }

  /** Records that a member discarded its replica. It may restart with an empty log, but keeps its term and vote. */
  givenUp(id: NodeId): void {
    this.#member(id).hasGivenUp = true
  }

  /** Records one step of a member's state machine, and checks the invariants. */
  stepped(
    timeMs: number,
    id: NodeId,
    event: MachineEvent,
    effects: readonly MachineEffect[],
    raft: RaftView,
  ): MemberStep {
    const member = this.#member(id)
    const step = { timeMs, member, event, effects, raft, before: member.status, after: raft.status() }
    if (step.before === undefined) this.#restarted(step)
    this.#steps++
    member.status = step.after
    if (event.type === 'persisted') member.durable.complete(event.sequence)
    member.durable.begin(effects)
    this.#noteCommitted(step)
    for (const invariant of this.#invariants) this.#report(invariant, step, invariant.check(step, this))
    return step
  }

  /** Checks a member's first step after a start, and then takes what it has read as the state of its disk. */
  #restarted(step: MemberStep): void {
    const { member, raft, after } = step
    if (member.hasGivenUp && after.lastIndex === 0) member.durable.forgetLog()
    member.hasGivenUp = false
    if (member.life > 1) {
      for (const invariant of this.#invariants) {
        this.#report(invariant, step, invariant.checkRestart?.(step))
      }
    }
    if (member.isReadFromDisk) return
    const terms: number[] = []
    for (let index = after.firstIndex; index <= after.persistedIndex; index++) {
      terms.push(raft.term(index) as number)
    }
    const isTermUnwritten = step.effects.some((effect) => effect.type === 'persist' && effect.hardState)
    const { term, vote } = isTermUnwritten ? member.durable : after
    member.durable.restart(term, vote, after.firstIndex - 1, terms)
  }

  #noteCommitted({ raft, after }: MemberStep): void {
    for (let index = this.#committed.length + 1; index <= after.commitIndex; index++) {
      this.#committed.push({ term: raft.term(index) ?? 0, inTerm: after.term })
    }
  }

  #report(invariant: RaftInvariant, step: MemberStep, problem: string | undefined): void {
    if (problem === undefined) return
    const where = `node ${step.member.id} (start ${step.member.life}) after ${step.event.type}`
    this.#violated(new InvariantViolation(invariant.name, `${where}: ${problem}`))
  }

  #member(id: NodeId): Member {
    return this.#members.get(id) as Member
  }
}
