import { chordIdEnd, isBetween } from './identifiers.ts'
import type { ItemKeeper } from './item-keeper.ts'
import type { LookupResult } from './lookup.ts'
import type { Messenger } from './messenger.ts'
import type { RoutingTable } from './routing-table.ts'
import type { Searcher } from './searcher.ts'
import type { ChordId, ChordMessage, ChordOptions, ChordPeer } from './types.ts'

/** Once in this many stabilization rounds, the node asks a former neighbour whether it sees the same ring. */
const roundsToReunite = 4

/** Maintains one node's place in the Chord ring: join, stabilize, rectify, leave (paper, IV-E; Zave, section 4). */
export class RingKeeper {
  readonly #messenger: Messenger
  readonly #table: RoutingTable
  readonly #searcher: Searcher
  readonly #items: ItemKeeper
  readonly #options: ChordOptions
  #phase: 'out' | 'joining' | 'in' | 'leaving' | 'gone' = 'out'
  #nextStabiliseMs = Number.POSITIVE_INFINITY
  #nextFixFingerMs = Number.POSITIVE_INFINITY
  #nextRefreshMs = Number.POSITIVE_INFINITY
  #isStabilising = false
  #isCheckingPredecessor = false
  #round = 0
  /** The predecessor that has acknowledged its key range, which starts after `#handedFrom`. */
  #handedTo: ChordId | undefined
  #handedFrom: ChordId = 0

  constructor(
    messenger: Messenger,
    table: RoutingTable,
    searcher: Searcher,
    items: ItemKeeper,
    options: ChordOptions,
  ) {
    this.#messenger = messenger
    this.#table = table
    this.#searcher = searcher
    this.#items = items
    this.#options = options
  }

  get isIn(): boolean {
    return this.#phase === 'in' || this.#phase === 'leaving'
  }

  /** True before a join begins. A node that is joining already accepts items. */
  get isOut(): boolean {
    return this.#phase === 'out'
  }

  get isGone(): boolean {
    return this.#phase === 'gone'
  }

  get nextDeadlineMs(): number {
    return Math.min(this.#nextStabiliseMs, this.#nextFixFingerMs, this.#nextRefreshMs)
  }

  tick(): void {
    const { nowMs } = this.#messenger
    const { stabiliseMs, fixFingersMs, refreshMs } = this.#options
    if (!this.isIn) return
    if (nowMs >= this.#nextStabiliseMs) {
      this.#nextStabiliseMs = nowMs + stabiliseMs
      this.#round += 1
      this.#stabilise()
      this.#checkPredecessor(undefined)
      if (this.#round % roundsToReunite === 0) this.#reunite()
    }
    if (nowMs >= this.#nextFixFingerMs) {
      this.#nextFixFingerMs = nowMs + fixFingersMs
      this.#fixFinger()
    }
    if (nowMs >= this.#nextRefreshMs) {
      this.#nextRefreshMs = nowMs + refreshMs
      this.#items.refresh()
    }
  }

  enter(): void {
    const { nowMs } = this.#messenger
    this.#phase = 'in'
    this.#items.isOpen = true
    this.#nextStabiliseMs = nowMs + this.#options.stabiliseMs
    this.#nextFixFingerMs = nowMs + this.#options.fixFingersMs
    this.#nextRefreshMs = nowMs + this.#options.refreshMs
  }

  /** Joins as in the paper's figure 6, but copies the successor list from a live successor (Zave). */
  join(contact: ChordPeer): void {
    const { self } = this.#messenger
    if (this.#phase !== 'out' || contact.id === self.id) return
    this.#phase = 'joining'
    const failed = (): void => {
      this.#phase = 'out'
      this.#messenger.emit({ type: 'joinFailed' })
    }
    const onFound = ({ owners: [successor] }: LookupResult): void => {
      if (successor === undefined || successor.id === self.id) return failed()
      this.#messenger.ask(successor, { type: 'getNeighbours' }, failed, (reply) => {
        if (reply.type !== 'neighbours') return failed()
        this.#table.setSuccessors([successor, ...reply.successors])
        this.enter()
        this.#messenger.emit({ type: 'joined' })
        this.#stabilise()
      })
    }
    this.#table.remember(contact)
    this.#searcher.lookupFrom(contact, self.id, onFound, failed)
  }

  /** Leaves gracefully: hands the keys to the successor, and tells both neighbours to close the gap. */
  leave(): void {
    if (this.#phase !== 'in') return
    this.#phase = 'leaving'
    this.#items.isOpen = false
    const { predecessor, successors } = this.#table
    const [successor] = successors
    const gone = (): void => {
      for (const peer of [predecessor, successor])
        if (peer !== undefined) this.#messenger.send(peer, { type: 'leave', predecessor, successors })
      this.#phase = 'gone'
      this.#messenger.emit({ type: 'left' })
    }
    if (successor === undefined) gone()
    else this.#items.handOverAll(successor, gone)
  }

  neighbourLeaves({ from, predecessor }: Extract<ChordMessage, { readonly type: 'leave' }>): void {
    if (!this.isIn) return
    this.#table.failed(from)
    if (this.#table.predecessor?.id === from.id)
      this.#table.predecessor = predecessor?.id === this.#messenger.self.id ? undefined : predecessor
    if (this.#table.successors.length > 0) this.#stabilise()
  }

  /**
   * The paper's notify, or Zave's Rectify. A closer candidate becomes the predecessor at once. Any other does so only
   * if the current predecessor is silent.
   */
  rectify(candidate: ChordPeer): void {
    const { self } = this.#messenger
    if (!this.isIn || candidate.id === self.id) return
    const { predecessor } = this.#table
    // A node that is alone takes the first candidate as its successor.
    if (this.#table.successors.length === 0) this.#table.setSuccessors([candidate])
    if (predecessor === undefined || isBetween(predecessor.id, candidate.id, self.id))
      return this.#setPredecessor(candidate)
    if (predecessor.id !== candidate.id) this.#checkPredecessor(candidate)
    else if (this.#handedTo !== candidate.id) this.#handOverRange(candidate)
  }

  /** Zave's StabilizeFromSuccessor. If the successor is silent, the next one in the list is asked at once. */
  #stabilise(): void {
    const [successor] = this.#table.successors
    if (this.#isStabilising) return
    // A timeout of any other request can also empty the list.
    if (successor === undefined) return this.#recoverFromIsolation()
    this.#isStabilising = true
    const failed = (): void => {
      this.#isStabilising = false
      if (this.#table.successors.length > 0) this.#stabilise()
    }
    this.#messenger.ask(successor, { type: 'getNeighbours' }, failed, (reply) => {
      this.#isStabilising = false
      this.#table.successorAnswered()
      if (reply.type !== 'neighbours' || this.#table.successors[0]?.id !== successor.id) return
      this.#table.setSuccessors([successor, ...reply.successors])
      const between = reply.predecessor
      if (between !== undefined && isBetween(this.#messenger.self.id, between.id, successor.id))
        this.#follow(between)
      else this.#notifySuccessor()
    })
  }

  /** Zave's StabilizeFromPredecessor. A closer node becomes the successor only if it answers, with its own list. */
  #follow(between: ChordPeer): void {
    const successor = this.#table.successors[0]?.id
    const failed = (): void => this.#notifySuccessor()
    this.#messenger.ask(between, { type: 'getNeighbours' }, failed, (reply) => {
      const isStillBetween = this.#table.successors[0]?.id === successor
      if (reply.type === 'neighbours' && isStillBetween)
        this.#table.setSuccessors([between, ...reply.successors])
      this.#notifySuccessor()
    })
  }

  #notifySuccessor(): void {
    const [successor] = this.#table.successors
    if (successor !== undefined) this.#messenger.send(successor, { type: 'notify' })
    this.#items.refreshIfNew()
  }

  // Message loss and partitions can leave two separate rings, which stabilization never merges. So ask a former
  // neighbour for this node's successor. In another ring, its answer can be a closer node, which this node then
  // follows.
  #reunite(): void {
    const contact = this.#table.nextRemembered()
    if (contact === undefined) return
    const { self } = this.#messenger
    const onFound = ({ owners }: LookupResult): void => {
      const end = this.#table.successors[0]?.id ?? self.id
      const between = owners.find(({ id }) => isBetween(self.id, id, end))
      if (between !== undefined) this.#follow(between)
    }
    this.#searcher.lookupFrom(contact, (self.id + 1) % chordIdEnd, onFound, () => {})
  }

  /** Paper figure 6, check_predecessor. */
  #checkPredecessor(candidate: ChordPeer | undefined): void {
    const { predecessor } = this.#table
    if (predecessor === undefined || this.#isCheckingPredecessor) return
    this.#isCheckingPredecessor = true
    const failed = (): void => {
      this.#isCheckingPredecessor = false
      if (this.#table.predecessor?.id !== predecessor.id) return
      if (candidate === undefined) this.#table.predecessor = undefined
      else this.#setPredecessor(candidate)
    }
    this.#messenger.ask(predecessor, { type: 'ping' }, failed, () => {
      this.#isCheckingPredecessor = false
    })
  }

  /** The new predecessor takes over the keys up to its ID. This node sends them, and keeps them as replicas. */
  #setPredecessor(peer: ChordPeer): void {
    const { self } = this.#messenger
    const former = this.#table.predecessor
    this.#table.predecessor = peer
    this.#table.remember(peer)
    const isWithin = former !== undefined && isBetween(former.id, peer.id, self.id)
    this.#handedTo = undefined
    this.#handedFrom = isWithin ? former.id : self.id
    this.#handOverRange(peer)
    this.#items.refreshIfNew()
  }

  #handOverRange(peer: ChordPeer): void {
    this.#items.handOverRange(peer, this.#handedFrom, (isDone) => {
      if (isDone && this.#table.predecessor?.id === peer.id) this.#handedTo = peer.id
    })
  }

  #fixFinger(): void {
    const next = this.#table.nextFingerStart()
    if (next === undefined) return
    const onFound = ({ owners: [owner] }: LookupResult): void => {
      if (owner !== undefined) this.#table.setFinger(next.finger, owner)
    }
    this.#searcher.lookup(next.start, onFound, () => {})
  }

  /** With no successor left, retries those that timed out. If that keeps failing, reports the node as isolated. */
  #recoverFromIsolation(): void {
    if (!this.#table.hasLost || this.#table.recall()) return
    this.#table.predecessor = undefined
    this.#table.successorAnswered()
    // Its items may be stale when it finds other nodes again, so it waits for a new hand-over of its range.
    this.#items.hasRange = false
    this.#messenger.emit({ type: 'isolated' })
  }
}
