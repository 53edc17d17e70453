// Linearizable reads by ReadIndex (Raft thesis, section 6.4), at the leader and at its followers.
import type { Random } from '../../core/contracts/world.ts'
import type { Core } from './core.ts'
import type { NodeId } from './types.ts'

/** The parts of a member that reads need. Paxos and Zab provide them too. */
export type ReadingMember = Pick<
  Core,
  'id' | 'options' | 'term' | 'leader' | 'commitIndex' | 'nowMs' | 'emit' | 'send'
>

/** A request for a read index, from this node itself or from a follower. */
interface Reader {
  readonly from: NodeId
  readonly id: number
}

interface ReadRound {
  readonly round: number
  /** The commit index when the round began. It covers every write acknowledged before the readers arrived. */
  readonly index: number
  readonly readers: readonly Reader[]
}

/**
 * The reads waiting at a leader. It notes its commit index, and then proves with a fresh heartbeat round that it
 * still leads. Reads that arrive during a round share the next one. Reads beyond the limit are dropped.
 */
export class LeaderReads {
  readonly #core: ReadingMember
  #waiting: Reader[] = []
  readonly #confirming: ReadRound[] = []
  #size = 0

  constructor(core: ReadingMember) {
    this.#core = core
  }

  /** Whether reads are waiting, and no round is in flight. */
  get needsRound(): boolean {
    return this.#waiting.length > 0 && this.#confirming.length === 0
  }

  get isConfirming(): boolean {
    return this.#confirming.length > 0
  }

  add(from: NodeId, id: number): void {
    if (this.#size >= this.#core.options.pendingReadsMax) {
      this.#drop({ from, id })
      return
    }
    this.#size++
    this.#waiting.push({ from, id })
  }

  /** Answers without a round, under a lease. */
  answerNow(from: NodeId, id: number): void {
    this.#answer({ from, id }, this.#core.commitIndex)
  }

  /** Assigns all waiting reads to a round that is beginning. */
  roundBegun(round: number): void {
    if (this.#waiting.length === 0) return
    this.#confirming.push({ round, index: this.#core.commitIndex, readers: this.#waiting })
    this.#waiting = []
  }

  /** Answers the reads of all rounds up to `round`, which a quorum has echoed. */
  roundConfirmed(round: number): void {
    while (this.#confirming[0] !== undefined && this.#confirming[0].round <= round) {
      const first = this.#confirming.shift() as ReadRound
      this.#size -= first.readers.length
      for (const reader of first.readers) this.#answer(reader, first.index)
    }
  }

  /** Voids the rounds in flight. Their reads wait for the next one. */
  startOver(): void {
    this.#waiting = [...this.#confirming.flatMap(({ readers }) => readers), ...this.#waiting]
    this.#confirming.length = 0
  }

  dropAll(): void {
    for (const { readers } of this.#confirming) for (const reader of readers) this.#drop(reader)
    for (const reader of this.#waiting) this.#drop(reader)
    this.#confirming.length = 0
    this.#waiting = []
    this.#size = 0
  }

  #answer({ from, id }: Reader, index: number): void {
    if (from === this.#core.id) this.#core.emit({ type: 'readReady', id, index })
    else this.#core.send(from, { type: 'readIndexReply', id, index })
  }

  #drop({ from, id }: Reader): void {
    if (from === this.#core.id) this.#core.emit({ type: 'readDropped', id })
    else refuseReadIndex(this.#core, from, id)
  }
}

/** Tells a follower that this node cannot give it a read index. */
export function refuseReadIndex(core: ReadingMember, to: NodeId, id: number): void {
  core.send(to, { type: 'readIndexReply', id, index: 0 })
}

/** Each run of a node gets its own range of request numbers, which is larger than it can use up. */
const requestIdsPerStart = 2 ** 32

interface Forwarded {
  /** The request's number on the wire. */
  readonly requestId: number
  readonly leader: NodeId
  readonly term: number
  readonly deadlineMs: number
  readonly ids: readonly number[]
}

/**
 * The reads waiting at a follower. One request to the leader is in flight at a time, and later reads share the next.
 * Reads are dropped beyond the limit, or if the leader changes, refuses, or is silent for an election timeout.
 */
export class ForwardedReads {
  readonly #core: ReadingMember
  #inFlight: Forwarded | undefined
  #waiting: number[] = []
  #nextRequestId: number

  /** Request numbers start at random, since a reply to a request from before a crash would be stale. */
  constructor(core: ReadingMember, random: Random) {
    this.#core = core
    this.#nextRequestId = random.integer(1, 2 ** 20) * requestIdsPerStart
  }

  get deadlineMs(): number {
    return this.#inFlight?.deadlineMs ?? Number.POSITIVE_INFINITY
  }

  add(id: number): void {
    const { leader, options } = this.#core
    const size = this.#waiting.length + (this.#inFlight?.ids.length ?? 0)
    if (leader === 0 || size >= options.pendingReadsMax) {
      this.#core.emit({ type: 'readDropped', id })
      return
    }
    this.#waiting.push(id)
    if (this.#inFlight === undefined) this.#askLeader()
  }

  /** Handles the leader's reply. An `index` of 0 is a refusal. */
  answered(requestId: number, index: number): void {
    const inFlight = this.#inFlight
    if (inFlight?.requestId !== requestId) return
    this.#inFlight = undefined
    for (const id of inFlight.ids) {
      this.#core.emit(index === 0 ? { type: 'readDropped', id } : { type: 'readReady', id, index })
    }
    if (this.#waiting.length > 0) this.#askLeader()
  }

  /** Drops all reads if the leader that was asked has changed or timed out. */
  check(): void {
    const inFlight = this.#inFlight
    if (inFlight === undefined) return
    const { leader, term, nowMs } = this.#core
    if (leader !== inFlight.leader || term !== inFlight.term || nowMs >= inFlight.deadlineMs) this.dropAll()
  }

  dropAll(): void {
    const ids = [...(this.#inFlight?.ids ?? []), ...this.#waiting]
    this.#inFlight = undefined
    this.#waiting = []
    for (const id of ids) this.#core.emit({ type: 'readDropped', id })
  }

  #askLeader(): void {
    const { leader, term, nowMs, options } = this.#core
    const requestId = this.#nextRequestId++
    const deadlineMs = nowMs + options.electionTimeoutMs
    this.#inFlight = { requestId, leader, term, deadlineMs, ids: this.#waiting }
    this.#waiting = []
    this.#core.send(leader, { type: 'readIndex', id: requestId })
  }
}
