import { assert } from '../../core/base/assert.ts'
import type { ConfigurationHistory } from './configuration-history.ts'
import { Durability } from './durability.ts'
import type { RaftLog } from './log.ts'
import type { Quorum } from './quorum.ts'
import type {
  Configuration,
  Entry,
  LogPosition,
  Message,
  NodeId,
  RaftEffect,
  RaftOptions,
  RaftStatus,
  RestoredState,
  Role,
  SnapshotMeta,
} from './types.ts'

/** A message without its sender, receiver and term. */
export type MessageBody = Message extends infer M
  ? M extends Message
    ? Omit<M, 'from' | 'to' | 'term'>
    : never
  : never

interface InitialState {
  readonly term: number
  readonly lastIndex: number
  readonly configurations: ConfigurationHistory
  readonly nowMs: number
}

/**
 * The state that a member keeps in Raft, Paxos and the other leader-based protocols: its role, what is durable and
 * applied, the time, and the current step's effects.
 */
export abstract class MemberCore {
  readonly options: RaftOptions
  readonly durability: Durability
  abstract readonly log: Pick<RaftLog, 'firstIndex' | 'lastIndex' | 'term' | 'entriesAfter' | 'compact'>
  abstract readonly quorum: Quorum
  abstract readonly term: number
  abstract readonly vote: NodeId
  abstract readonly commitIndex: number
  protected abstract readonly lastTerm: number
  protected readonly configurations: ConfigurationHistory
  protected readonly votingFloor: LogPosition
  /** True if the hard state has a change that must be durable before any message leaves. */
  protected isHardStateDirty = false
  #role: Role = 'follower'
  #leader: NodeId = 0
  #isEligible = true
  #appliedIndex: number
  #nowMs: number
  #effects: RaftEffect[] = []
  #announced: { role: Role; term: number; leader: NodeId }

  constructor(options: RaftOptions, restored: RestoredState, initial: InitialState) {
    this.options = options
    this.durability = new Durability(initial.lastIndex)
    this.configurations = initial.configurations
    this.votingFloor = restored.votingFloor ?? { index: 0, term: 0 }
    this.#appliedIndex = restored.snapshot?.index ?? 0
    this.#nowMs = initial.nowMs
    this.#announced = { role: 'follower', term: initial.term, leader: 0 }
  }

  /** Starts a write of `entries`, and of the hard state if that has changed. */
  abstract persist(entries: readonly Entry[], snapshot?: SnapshotMeta): void

  get id(): NodeId {
    return this.options.id
  }

  get isOnlyVoter(): boolean {
    return this.quorum.isOnly(this.options.id)
  }

  get isEligible(): boolean {
    return this.#isEligible
  }

  get configuration(): Configuration {
    return this.configurations.newest.configuration
  }

  get configurationIndex(): number {
    return this.configurations.newest.index
  }

  /** The configuration in effect at `index`, which must not be before the applied index. */
  configurationAt(index: number): Configuration {
    return this.configurations.at(index)
  }

  get role(): Role {
    return this.#role
  }

  get leader(): NodeId {
    return this.#leader
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get nowMs(): number {
    return this.#nowMs
  }

  status(): Omit<RaftStatus, 'progress' | 'nextDeadlineMs' | 'committedInTerm'> {
    const { id, role, term, vote, leader, commitIndex, appliedIndex, lastTerm } = this
    const { firstIndex, lastIndex } = this.log
    return {
      id,
      role,
      term,
      vote,
      leader,
      commitIndex,
      appliedIndex,
      firstIndex,
      lastIndex,
      lastTerm,
      persistedIndex: this.durability.persistedIndex,
      configuration: this.configuration,
      configurationIndex: this.configurationIndex,
      isEligible: this.#isEligible,
    }
  }

  /** Returns the step's effects. Any change of role, term or leader comes last. */
  endStep(): RaftEffect[] {
    this.flush()
    this.announce()
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /** Starts to write the hard state, if messages must wait for it. */
  flush(): void {
    if (this.isHardStateDirty) this.persist([])
  }

  setEligible(isEligible: boolean): void {
    this.#isEligible = isEligible
  }

  beginStep(nowMs: number): void {
    assert(nowMs >= this.#nowMs, 'time does not go back', { nowMs, before: this.#nowMs })
    this.#nowMs = nowMs
  }

  emit(effect: RaftEffect): void {
    this.#effects.push(effect)
  }

  /** Sends `body` in the current term, once the term, the vote and the log up to `claimedIndex` are durable. */
  send(to: NodeId, body: MessageBody, claimedIndex = 0): void {
    this.sendInTerm(this.term, to, body, claimedIndex)
  }

  /** Like {@link send}, for pre-votes, which carry a term that this node has not entered. */
  sendInTerm(term: number, to: NodeId, body: MessageBody, claimedIndex = 0): void {
    this.flush()
    const after = Math.max(this.durability.hardStateBarrier, this.durability.entriesBarrier(claimedIndex))
    const message = { from: this.options.id, to, term, ...body } as Message
    this.emit({ type: 'send', message, after })
  }

  applied(index: number): void {
    assert(index <= this.commitIndex, 'applies what is committed', { index, commitIndex: this.commitIndex })
    this.#appliedIndex = Math.max(this.#appliedIndex, index)
    this.configurations.prune(this.#appliedIndex)
  }

  /** Compacts the log after a durable snapshot, but keeps `keepEntries` entries before it. */
  compact(snapshot: SnapshotMeta, keepEntries: number): void {
    assert(snapshot.index <= this.commitIndex && keepEntries >= 0, 'a snapshot is of what is committed', {
      snapshot,
      keepEntries,
      commitIndex: this.commitIndex,
    })
    const index = snapshot.index - keepEntries
    if (index < this.log.firstIndex) return
    this.log.compact(index)
    this.emit({ type: 'compactLog', index })
  }

  protected setRole(role: Role, leader: NodeId): void {
    this.#role = role
    this.#leader = leader
  }

  protected announce(): void {
    const { role, term, leader } = this.#announced
    if (role === this.#role && term === this.term && leader === this.#leader) return
    this.#announced = { role: this.#role, term: this.term, leader: this.#leader }
    this.emit({ type: 'stateChanged', ...this.#announced })
  }
}
