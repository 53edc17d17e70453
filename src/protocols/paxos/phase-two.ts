import { bytesOfEntries } from '../raft/log.ts'
import { isJoint } from '../raft/configuration.ts'
import { Peers, reportLostData, startSnapshot } from '../raft/peers.ts'
import type { Progress } from '../raft/progress.ts'
import type { NodeId } from '../raft/types.ts'
import type { Member } from './member.ts'
import { encodeMessage, type MessageOf } from './messages.ts'
import type { Value } from './values.ts'

/** What an acceptor has reported, beyond the prefix of slots that it holds. */
interface Answers {
  /** `first` to `last` is the newest run of accepted slots. Earlier runs count once the gap before them is filled. */
  first: number
  last: number
  chosen: number
}

/**
 * Phase 2 of one Paxos ballot: sends each slot's value to every member, and counts who has accepted it. A lagging
 * member gets the chosen values through the same accepts, or a snapshot.
 */
export class PhaseTwo {
  readonly peers: Peers
  readonly #member: Member
  readonly #proposed: { lastIndex: number }
  /** Keyed by `Progress`, so that a peer that is removed and added again starts afresh. */
  readonly #answers = new WeakMap<Progress, Answers>()
  #round = 0
  /** The newest accept. Most peers get the same one, so it is encoded once. */
  #encoded: { readonly accept: MessageOf<'accept'>; readonly data: Uint8Array } | undefined

  constructor(member: Member) {
    this.#member = member
    this.#proposed = { lastIndex: member.commitIndex }
    this.peers = new Peers({
      id: member.id,
      options: member.options,
      durability: member.durability,
      log: this.#proposed,
      emit: (effect) => member.emit(effect),
      get configuration() {
        return member.configuration
      },
      get nowMs() {
        return member.nowMs
      },
    })
  }

  /** The last slot that this ballot has proposed a value for. */
  get lastIndex(): number {
    return this.#proposed.lastIndex
  }

  get round(): number {
    return this.#round
  }

  /** Proposes values. The leader's own acceptor writes them while the accepts are in flight. */
  propose(values: readonly Value[]): void {
    this.#member.accept(values)
    this.#proposed.lastIndex += values.length
    for (const peer of this.peers.values()) this.feed(peer)
  }

  /** Sends what the peer lacks, as far as its window allows. */
  feed(peer: Progress): void {
    const { slots, options } = this.#member
    while (peer.isOpen && peer.nextIndex <= this.lastIndex) {
      if (peer.nextIndex < slots.firstIndex) return startSnapshot(this.#member, peer)
      const values = slots.values(peer.nextIndex, this.lastIndex, options.messageBytesMax)
      this.#send(peer, peer.nextIndex, values)
      peer.sent(peer.nextIndex + values.length - 1, bytesOfEntries(values))
    }
  }

  /** Sends heartbeats. Each names the next slot, so a peer that has missed an accept reports the gap. */
  beginRound(): void {
    this.#round++
    for (const peer of this.peers.values()) {
      this.#send(peer, peer.state === 'snapshot' ? 1 : peer.nextIndex, [])
      this.feed(peer)
    }
  }

  /** Sends the chosen index to the learners that do not know it yet (section 2.3). */
  announce(): void {
    for (const peer of this.peers.values()) {
      const isNews = peer.state === 'replicate' && peer.toldCommitIndex < this.#member.commitIndex
      if (isNews) this.#send(peer, peer.nextIndex, [])
    }
  }

  accepted(peer: Progress, answer: MessageOf<'accepted'>): void {
    this.#recordAnswer(peer, answer)
    this.holds(peer, answer.held)
    if (answer.missing === 0) return
    const wasHeld = answer.missing <= peer.matchIndex
    if (wasHeld && answer.round > peer.matchedRound) reportLostData(this.#member, peer)
    if (!wasHeld && peer.isCurrentRefusal(answer.first - 1)) peer.becomeProbe(answer.missing)
  }

  /** Records that the peer holds all slots up to `index`, which may lie beyond this ballot's stop sign. */
  holds(peer: Progress, index: number): void {
    if (peer.matched(Math.min(index, this.lastIndex))) peer.matchedRound = this.#round
    if (peer.state !== 'snapshot' || peer.matchIndex < this.#member.slots.firstIndex - 1) return
    peer.leaveSnapshot(peer.matchIndex)
    this.#member.emit({ type: 'cancelSnapshot', to: peer.id })
  }

  /** The last slot up to which a majority has accepted every open slot. */
  acceptedByQuorum(): number {
    return Math.min(this.#member.quorum.acknowledged(this.#acceptedThrough), this.lastIndex)
  }

  /** The last slot up to which the voter has accepted every open slot. */
  readonly #acceptedThrough = (voter: NodeId): number => {
    const { id, commitIndex, configuration, configurationIndex, durability } = this.#member
    if (voter === id) return durability.persistedIndex
    const peer = this.peers.get(voter) as Progress
    const answers = this.#answersOf(peer)
    // The entry that ends a joint configuration dismisses the old voters, so the new ones must know the stop sign.
    if (isJoint(configuration) && answers.chosen < configurationIndex) return 0
    return Math.max(peer.matchIndex, answers.first <= commitIndex + 1 ? answers.last : 0)
  }

  #recordAnswer(peer: Progress, { first, count, chosen }: MessageOf<'accepted'>): void {
    const answers = this.#answersOf(peer)
    answers.chosen = Math.max(answers.chosen, chosen)
    if (count === 0 || first + count - 1 <= answers.last) return
    if (first > answers.last + 1) answers.first = first
    answers.last = first + count - 1
  }

  #answersOf(peer: Progress): Answers {
    let answers = this.#answers.get(peer)
    if (answers === undefined) {
      answers = { first: 1, last: 0, chosen: 0 }
      this.#answers.set(peer, answers)
    }
    return answers
  }

  #send(peer: Progress, first: number, values: readonly Value[]): void {
    const chosen = this.#member.commitIndex
    const accept = { kind: 'accept', first, chosen, round: this.#round, values } as const
    if (this.#encoded === undefined || !isSameAccept(this.#encoded.accept, accept))
      this.#encoded = { accept, data: encodeMessage(accept) }
    peer.toldCommit(Math.min(chosen, first - 1 + values.length))
    this.#member.send(peer.id, { type: 'protocol', data: this.#encoded.data })
  }
}

/** A ballot proposes one value per slot, so the values need not be compared. */
function isSameAccept(a: MessageOf<'accept'>, b: MessageOf<'accept'>): boolean {
  const isSameRun = a.first === b.first && a.values.length === b.values.length
  return isSameRun && a.chosen === b.chosen && a.round === b.round
}
