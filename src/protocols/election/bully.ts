import { unreachable } from '../../core/base/assert.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { checkElectionOptions, Standing } from './standing.ts'
import {
  type ElectionEffect,
  type ElectionEvent,
  type ElectionMachine,
  electionMachineDefaults,
  heartbeatsMissedMax,
  type ElectionOptions,
  type ElectionState,
  type NodeId,
} from './types.ts'

/**
 * A message of the bully election. `term` is the leader's in `elected`, `alive` and `resigned`, and otherwise
 * the highest that the sender has seen.
 */
export interface BullyMessage {
  readonly type:
    | 'areYouUp'
    /** The reply to `areYouUp`: a node with a higher ID is alive, and takes over the election. */
    | 'up'
    /** Enter the election, and stop leading. */
    | 'halt'
    | 'halted'
    | 'elected'
    /** The leader's heartbeat. */
    | 'alive'
    | 'resigned'
  readonly from: NodeId
  readonly to: NodeId
  readonly term: number
}

// A node's phase in an election. Each phase but `normal` times out after its number of message delays.
// - `asking`: it has asked whether any higher node is up.
// - `waiting`: a higher node is up, and should soon be elected.
// - `halting`: it is the highest, and waits for the lower nodes to stop.
// - `halted`: a higher node has stopped it, and should soon announce itself as leader.
const phaseDelays = { asking: 2, waiting: 6, halting: 2, halted: 4 } as const
type Phase = 'normal' | keyof typeof phaseDelays

/**
 * The bully election (Garcia-Molina, 1982): the live node with the highest ID leads. A node that misses the
 * leader asks all higher nodes. If none replies, it halts the lower ones and takes over. There is at most one
 * leader only while messages arrive within `delayMsMax`.
 */
export class Bully implements ElectionMachine<BullyMessage> {
  readonly #options: ElectionOptions
  readonly #standing = new Standing<BullyMessage>()
  readonly #higherIds: readonly NodeId[]
  readonly #lowerIds: readonly NodeId[]
  readonly #notHalted = new Set<NodeId>()
  #isEligible: boolean
  #phase: Phase = 'normal'
  #haltedBy: NodeId = 0
  #phaseEndsMs = Number.POSITIVE_INFINITY
  #nextHeartbeatMs = Number.POSITIVE_INFINITY
  #nowMs: number

  /** Creates a node that starts an election at its first `tick`. Throws `invalid-argument` for invalid options. */
  constructor(options: Pick<ElectionOptions, 'id' | 'members'> & Partial<ElectionOptions>, nowMs: number) {
    this.#options = withDefaults(electionMachineDefaults, options)
    checkElectionOptions(this.#options)
    const { id, members, eligible, electsAtStart, term } = this.#options
    this.#higherIds = members.filter((member) => member > id)
    this.#lowerIds = members.filter((member) => member < id)
    this.#standing.heardTerm(term)
    this.#isEligible = eligible
    this.#nowMs = nowMs
    if (eligible && electsAtStart) this.#phaseEndsMs = nowMs
  }

  /** This node's role, and the term and leader that it knows. */
  get state(): ElectionState {
    return this.#standing.state
  }

  /** When the next `tick` event is due, in monotonic milliseconds. */
  get nextDeadlineMs(): number {
    return Math.min(this.#phaseEndsMs, this.#nextHeartbeatMs)
  }

  /** Handles an event, and returns the actions for you to perform, such as sends. `nowMs` must never decrease. */
  step(event: ElectionEvent<BullyMessage>, nowMs: number): ElectionEffect<BullyMessage>[] {
    this.#nowMs = nowMs
    switch (event.type) {
      case 'tick':
        this.#tick()
        break
      case 'receive':
        this.#receive(event.message)
        break
      case 'suspect':
        this.#elect()
        break
      case 'persisted':
        break
      case 'setEligible':
        this.#setEligible(event.eligible)
        break
      default:
        unreachable(event)
    }
    return this.#standing.take()
  }

  #tick(): void {
    if (this.#nowMs >= this.#nextHeartbeatMs) this.#sendHeartbeats()
    if (this.#nowMs < this.#phaseEndsMs) return
    switch (this.#phase) {
      case 'asking':
        return this.#haltLowerNodes()
      case 'halting':
        return this.#lead()
      // The leader, or the node that was about to lead, is silent.
      case 'normal':
      case 'waiting':
      case 'halted':
        return this.#elect()
      default:
        unreachable(this.#phase)
    }
  }

  #receive({ type, from, term }: BullyMessage): void {
    switch (type) {
      case 'areYouUp':
        return this.#answer(from, term)
      case 'up':
        this.#standing.heardTerm(term)
        if (this.#phase === 'asking') this.#enter('waiting')
        return
      case 'halt':
        return this.#obeyHalt(from, term)
      case 'halted':
        this.#standing.heardTerm(term)
        if (this.#phase !== 'halting') return
        this.#notHalted.delete(from)
        if (this.#notHalted.size === 0) this.#lead()
        return
      case 'elected':
      case 'alive':
        return this.#heardLeader(from, term)
      case 'resigned':
        if (from === this.#standing.leader) this.#elect()
        return
      default:
        unreachable(type)
    }
  }

  /** Answers `areYouUp` from a lower node. A leader announces itself; any other node takes over the election. */
  #answer(from: NodeId, term: number): void {
    this.#standing.heardTerm(term)
    if (!this.#isEligible) return
    this.#send('up', from)
    const { role, termSeen } = this.#standing
    // A node that has seen a higher term, in another partition, would not follow this one.
    if (role === 'leader' && termSeen === this.#standing.term) this.#send('alive', from, termSeen)
    else if (this.#phase === 'normal') this.#elect()
  }

  #obeyHalt(from: NodeId, term: number): void {
    this.#standing.heardTerm(term)
    this.#standing.set('follower', 0)
    this.#nextHeartbeatMs = Number.POSITIVE_INFINITY
    this.#haltedBy = from
    this.#enter('halted')
    this.#send('halted', from)
  }

  #heardLeader(from: NodeId, term: number): void {
    const standing = this.#standing
    standing.heardTerm(term)
    if (this.#isEligible && from < this.#options.id) {
      // A partition has healed, or this node has just started. The higher node takes over.
      if (this.#phase === 'normal') this.#elect()
      return
    }
    if (standing.isOutdated(from, term, this.#isEligible)) return
    if (this.#phase === 'halted' && from < this.#haltedBy) return
    this.#nextHeartbeatMs = Number.POSITIVE_INFINITY
    standing.set('follower', from, term)
    this.#expectLeader()
  }

  #elect(): void {
    this.#nextHeartbeatMs = Number.POSITIVE_INFINITY
    if (!this.#isEligible) {
      this.#standing.set('follower', 0)
      this.#phase = 'normal'
      this.#phaseEndsMs = Number.POSITIVE_INFINITY
      return
    }
    this.#standing.set('candidate', 0)
    if (this.#higherIds.length === 0) return this.#haltLowerNodes()
    this.#enter('asking')
    for (const higher of this.#higherIds) this.#send('areYouUp', higher)
  }

  #haltLowerNodes(): void {
    this.#notHalted.clear()
    for (const lower of this.#lowerIds) {
      this.#notHalted.add(lower)
      this.#send('halt', lower)
    }
    this.#enter('halting')
    if (this.#notHalted.size === 0) this.#lead()
  }

  #lead(): void {
    const term = this.#standing.nextTerm(this.#options)
    this.#standing.set('leader', this.#options.id, term)
    this.#phase = 'normal'
    this.#phaseEndsMs = Number.POSITIVE_INFINITY
    for (const lower of this.#lowerIds) this.#send('elected', lower, term)
    this.#sendHeartbeats()
  }

  /** Sends heartbeats. Higher nodes get them too: they may have restarted, be ineligible, or lead another partition. */
  #sendHeartbeats(): void {
    const { heartbeatMs } = this.#options
    const isFirst = this.#nextHeartbeatMs === Number.POSITIVE_INFINITY
    this.#nextHeartbeatMs = this.#nowMs + heartbeatMs
    // The lower nodes have just received `elected`.
    const receivers = isFirst ? this.#higherIds : [...this.#lowerIds, ...this.#higherIds]
    for (const member of receivers) this.#send('alive', member, this.#standing.term)
  }

  #setEligible(eligible: boolean): void {
    if (eligible === this.#isEligible) return
    this.#isEligible = eligible
    if (eligible) return this.#elect()
    const { role, term, leader } = this.#standing
    if (role === 'follower' && this.#phase === 'normal' && leader !== 0) return
    this.#elect()
    if (role !== 'leader') return
    for (const member of this.#options.members)
      if (member !== this.#options.id) this.#send('resigned', member, term)
  }

  #expectLeader(): void {
    const { heartbeatMs, delayMsMax } = this.#options
    this.#phase = 'normal'
    this.#phaseEndsMs = this.#nowMs + heartbeatsMissedMax * heartbeatMs + delayMsMax
  }

  #enter(phase: keyof typeof phaseDelays): void {
    this.#phase = phase
    this.#phaseEndsMs = this.#nowMs + phaseDelays[phase] * this.#options.delayMsMax
  }

  #send(type: BullyMessage['type'], to: NodeId, term: number = this.#standing.termSeen): void {
    this.#standing.send({ type, from: this.#options.id, to, term })
  }
}
