import { unreachable } from '../../core/base/assert.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { checkElectionOptions, Standing } from './standing.ts'
import { Successors } from './successors.ts'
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

/** The token that nodes pass around the ring during an election. */
export interface RingToken {
  readonly type: /** `about` is a candidate: the greatest that the token has met so far. */
    | 'candidate'
    /** Announces that the node `about` is the leader. */
    | 'elected'
    /** The leader's heartbeat. */
    | 'alive'
    | 'resigned'
  readonly about: NodeId
  /** Distinguishes election messages about the same node, so that duplicates are forwarded only once. */
  readonly serial: number
  /** The leader's term, or for a candidate's token the highest term seen so far. */
  readonly term: number
  /** The number of nodes that this message has visited. It is dropped after a full round if none has consumed it. */
  readonly hops: number
}

/** A message of the ring election. */
export type RingMessage = { readonly from: NodeId; readonly to: NodeId; readonly sequence: number } & (
  | { readonly type: 'pass'; readonly token: RingToken }
  /** Acknowledges the token with this sequence number. */
  | { readonly type: 'passed' }
  /** Checks whether a skipped node has recovered. It replies with `passed`. */
  | { readonly type: 'probe' }
)

/** How many forwarded tokens a node remembers, to drop duplicates. */
const tokensKept = 1_024

/**
 * The ring election of Chang and Roberts (1979). Nodes forward higher candidate IDs and drop lower ones; the
 * node whose ID returns becomes leader. Unlike the paper, it skips unresponsive nodes, circulates heartbeats
 * and restarts stalled elections.
 */
export class RingElection implements ElectionMachine<RingMessage> {
  readonly #options: ElectionOptions
  readonly #standing = new Standing<RingMessage>()
  readonly #successors: Successors
  #isEligible: boolean
  /** The highest candidate seen in the current election, including this node, or 0 outside an election. */
  #bestCandidate: NodeId = 0
  /** When this node starts an election, unless it hears from a leader or a higher candidate first. */
  #silenceEndsMs = Number.POSITIVE_INFINITY
  #nextHeartbeatMs = Number.POSITIVE_INFINITY
  readonly #seenTokens = new Set<string>()
  #serial: number
  #announceAtMs: number
  #nowMs: number

  /**
   * Creates a node that announces itself at its first `tick`, and starts an election two message delays
   * later. Throws `invalid-argument` for invalid options.
   */
  constructor(options: Pick<ElectionOptions, 'id' | 'members'> & Partial<ElectionOptions>, nowMs: number) {
    this.#options = withDefaults(electionMachineDefaults, options)
    checkElectionOptions(this.#options)
    const { id, members, delayMsMax, heartbeatMs, term, eligible, electsAtStart } = this.#options
    this.#successors = new Successors({
      id,
      members,
      replyMsMax: 2 * delayMsMax,
      probeMs: heartbeatMs,
      send: (message) => this.#standing.send(message),
      tokenReturned: (token) => this.#handle(token),
    })
    this.#standing.heardTerm(term)
    this.#isEligible = eligible
    this.#nowMs = nowMs
    // Start from the time, so that serials differ from those of tokens sent before a restart.
    this.#serial = Math.floor(nowMs) * 1_024
    this.#announceAtMs = nowMs
    // Wait until all other nodes know that they must no longer skip this one.
    if (eligible && electsAtStart) this.#silenceEndsMs = nowMs + 2 * delayMsMax
  }

  /** This node's role, and the term and leader that it knows. */
  get state(): ElectionState {
    return this.#standing.state
  }

  /** When the next `tick` event is due, in monotonic milliseconds. */
  get nextDeadlineMs(): number {
    const ownMs = Math.min(this.#announceAtMs, this.#silenceEndsMs, this.#nextHeartbeatMs)
    return Math.min(ownMs, this.#successors.nextDeadlineMs)
  }

  /** Handles an event, and returns the actions for you to perform, such as sends. `nowMs` must never decrease. */
  step(event: ElectionEvent<RingMessage>, nowMs: number): ElectionEffect<RingMessage>[] {
    this.#nowMs = nowMs
    switch (event.type) {
      case 'tick':
        if (this.#announceAtMs <= nowMs) {
          this.#announceAtMs = Number.POSITIVE_INFINITY
          this.#successors.announce()
        }
        this.#successors.tick(nowMs)
        if (nowMs >= this.#nextHeartbeatMs) this.#sendHeartbeat()
        if (nowMs >= this.#silenceEndsMs) this.#elect()
        break
      case 'receive': {
        const token = this.#successors.receive(event.message, nowMs)
        if (token !== undefined) this.#handle(token)
        break
      }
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

  #handle(token: RingToken): void {
    const { type, about, term, hops } = token
    this.#standing.heardTerm(term)
    if (hops > this.#options.members.length || !this.#isNew(token)) return
    switch (type) {
      case 'candidate':
        return this.#heardCandidate(token)
      case 'elected':
      case 'alive':
        return this.#heardLeader(token)
      case 'resigned':
        if (about === this.#options.id) return
        // An eligible node starts an election, whose token replaces this one.
        if (about === this.#standing.leader) this.#elect()
        if (this.#standing.role !== 'candidate') this.#pass(token)
        return
      default:
        unreachable(type)
    }
  }

  #isNew({ type, about, serial }: RingToken): boolean {
    if (about === this.#options.id) return true
    const name = `${type} ${about} ${serial}`
    if (this.#seenTokens.has(name)) return false
    this.#seenTokens.add(name)
    const [oldest] = this.#seenTokens
    if (this.#seenTokens.size > tokensKept && oldest !== undefined) this.#seenTokens.delete(oldest)
    return true
  }

  /** This node's own token makes it leader. It replaces a lower candidate's token, and forwards a higher one's. */
  #heardCandidate(token: RingToken): void {
    const { id } = this.#options
    if (token.about === id) {
      // A node that has yielded to a higher candidate, or has resigned, must not lead when its token returns.
      const isLatest = token.serial === this.#serial
      if (isLatest && this.#bestCandidate === id && this.#standing.role === 'candidate') this.#lead()
      return
    }
    if (this.#isEligible && token.about < id) {
      const { role, term, termSeen } = this.#standing
      // A node that has seen a higher term, in another partition, would not follow this one.
      if (role === 'leader' && term === termSeen) this.#sendHeartbeat()
      else if (this.#bestCandidate < id) this.#elect()
      return
    }
    if (this.#isEligible) {
      this.#bestCandidate = Math.max(this.#bestCandidate, token.about)
      this.#nextHeartbeatMs = Number.POSITIVE_INFINITY
      this.#standing.set('follower', 0)
      this.#expectWithin(this.#roundsMs(3))
    }
    this.#pass({ ...token, term: this.#standing.termSeen })
  }

  #heardLeader(token: RingToken): void {
    const { id } = this.#options
    const standing = this.#standing
    if (token.about === id) return
    if (this.#isEligible && token.about < id) {
      // A partition has healed, or this node has just started. The higher node takes over.
      if (this.#bestCandidate < id) this.#elect()
      return
    }
    this.#pass(token)
    if (standing.isOutdated(token.about, token.term, this.#isEligible) || token.about < this.#bestCandidate)
      return
    this.#bestCandidate = 0
    this.#nextHeartbeatMs = Number.POSITIVE_INFINITY
    standing.set('follower', token.about, token.term)
    const { heartbeatMs } = this.#options
    this.#expectWithin(heartbeatsMissedMax * heartbeatMs + this.#roundsMs(1))
  }

  #elect(): void {
    this.#nextHeartbeatMs = Number.POSITIVE_INFINITY
    if (!this.#isEligible) {
      this.#bestCandidate = 0
      this.#standing.set('follower', 0)
      this.#silenceEndsMs = Number.POSITIVE_INFINITY
      return
    }
    const { id } = this.#options
    this.#bestCandidate = id
    this.#standing.set('candidate', 0)
    this.#expectWithin(this.#roundsMs(3))
    this.#sendNewToken('candidate', this.#standing.termSeen)
  }

  #lead(): void {
    const { id } = this.#options
    const term = this.#standing.nextTerm(this.#options)
    this.#bestCandidate = 0
    this.#silenceEndsMs = Number.POSITIVE_INFINITY
    this.#nextHeartbeatMs = this.#nowMs + this.#options.heartbeatMs
    this.#standing.set('leader', id, term)
    this.#sendNewToken('elected', term)
  }

  #sendHeartbeat(): void {
    this.#nextHeartbeatMs = this.#nowMs + this.#options.heartbeatMs
    this.#sendNewToken('alive', this.#standing.term)
  }

  #setEligible(eligible: boolean): void {
    if (eligible === this.#isEligible) return
    this.#isEligible = eligible
    const { role, term } = this.#standing
    if (eligible) return this.#elect()
    if (role === 'follower') return
    this.#elect()
    if (role === 'leader') this.#sendNewToken('resigned', term)
  }

  /** Sends a new token about this node around the ring. */
  #sendNewToken(type: RingToken['type'], term: number): void {
    this.#serial += 1
    this.#pass({ type, about: this.#options.id, serial: this.#serial, term, hops: 0 })
  }

  #pass(token: RingToken): void {
    this.#successors.pass({ ...token, hops: token.hops + 1 }, this.#nowMs)
  }

  /** The longest that a token needs for this many rounds, if it skips two dead nodes on the way. */
  #roundsMs(rounds: number): number {
    const { members, delayMsMax } = this.#options
    return (rounds * members.length + 8) * delayMsMax
  }

  #expectWithin(ms: number): void {
    this.#silenceEndsMs = this.#nowMs + ms
  }
}
