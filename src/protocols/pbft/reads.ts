import type { Random } from '../../core/contracts/world.ts'
import type { NodeId } from '../raft/types.ts'
import type { MessageOf } from './messages.ts'
import type { Replica } from './replica.ts'

interface Round {
  readonly nonce: number
  readonly sinceMs: number
  readonly ids: readonly number[]
  readonly answers: Map<NodeId, number>
}

/**
 * Linearizable reads on any PBFT replica, without the primary. The replica asks all others how far they have
 * prepared, and waits until it has executed as far as a quorum reports. Every quorum has an honest replica that
 * prepared the last write. An inflated answer merely fails to count.
 */
export class Reads {
  readonly #replica: Replica
  /** Starts at random, so that no answer from before a restart matches. */
  #nonce: number
  #round: Round | undefined
  /** The reads that arrived after the current round had begun. */
  #waiting: number[] = []

  constructor(replica: Replica, random: Random) {
    this.#replica = replica
    this.#nonce = random.integer(0, 2 ** 47)
  }

  /** Whether a quorum has answered, but what it prepared has stayed unexecuted for too long. */
  get isStalled(): boolean {
    const { nowMs, options, roster } = this.#replica
    const round = this.#round
    return (
      round !== undefined &&
      round.answers.size >= roster.quorum &&
      nowMs - round.sinceMs >= options.electionTimeoutMs / 2
    )
  }

  add(id: number): void {
    const { options, roster } = this.#replica
    const count = this.#waiting.length + (this.#round?.ids.length ?? 0)
    if (count >= options.pendingReadsMax || roster.members.length === 0)
      this.#replica.emit({ type: 'readDropped', id })
    else this.#waiting.push(id)
  }

  receiveRead(from: NodeId, { nonce }: MessageOf<'read'>): void {
    this.#replica.send(from, { kind: 'read-reply', nonce, index: this.#ownAnswer })
  }

  receiveReply(from: NodeId, { nonce, index }: MessageOf<'read-reply'>): void {
    const round = this.#round
    if (round?.nonce === nonce) round.answers.set(from, Math.min(index, round.answers.get(from) ?? index))
  }

  tick(): void {
    const replica = this.#replica
    const round = this.#round
    if (round === undefined) return
    const waitedMs = replica.nowMs - round.sinceMs
    if (waitedMs >= 2 * replica.options.electionTimeoutMs) {
      for (const id of round.ids) replica.emit({ type: 'readDropped', id })
      this.#round = undefined
    } else if (waitedMs >= replica.options.heartbeatMs) this.#ask(round.nonce)
  }

  advance(): void {
    this.#answer()
    if (this.#round !== undefined || this.#waiting.length === 0) return
    this.#round = {
      nonce: ++this.#nonce,
      sinceMs: this.#replica.nowMs,
      ids: this.#waiting,
      answers: new Map(),
    }
    this.#waiting = []
    this.#ask(this.#nonce)
    this.#answer()
  }

  get #ownAnswer(): number {
    return Math.max(this.#replica.committed, this.#replica.prepared?.claim.index ?? 0)
  }

  #ask(nonce: number): void {
    this.#replica.multicast({ kind: 'read', nonce })
    this.receiveReply(this.#replica.id, { kind: 'read-reply', nonce, index: this.#ownAnswer })
  }

  #answer(): void {
    const replica = this.#replica
    const round = this.#round
    if (round === undefined) return
    const reached = [...round.answers.values()].filter((index) => index <= replica.executed)
    if (reached.length < replica.roster.quorum) return
    for (const id of round.ids) replica.emit({ type: 'readReady', id, index: replica.executed })
    this.#round = undefined
  }
}
