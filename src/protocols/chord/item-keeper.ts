import { belongsTo, type ChordHash } from './identifiers.ts'
import { ItemStore, isLater } from './item-store.ts'
import type { LookupResult } from './lookup.ts'
import type { Messenger } from './messenger.ts'
import type { RoutingTable } from './routing-table.ts'
import type { Searcher } from './searcher.ts'
import type { ChordId, ChordItem, ChordMessage, ChordOptions, ChordPeer } from './types.ts'

type PutMessage = Extract<ChordMessage, { readonly type: 'put' }>
type HandOverMessage = Extract<ChordMessage, { readonly type: 'handOver' }>
type Settled = (isDone: boolean) => void

const maxPutTries = 4
/** The most rounds in which a put chases a changing set of replicas. */
const maxCopyRounds = 4
const maxHandOverItems = 1_000
const maxMissedRefreshes = 3
/** The most stale replicas that one refresh returns to their owners. */
const maxReturned = 1_000

/**
 * The storage half of a Chord node. It serves puts and gets, replicates the items that it owns to its successors, and
 * hands items over when key ranges change.
 *
 * A version is a (counter, writer) pair. A writer first reads the counters of the owner and its successors, and picks
 * a higher one, because an owner that inherited its range after a crash may not know the item. A put is acknowledged
 * once every current replica has it.
 */
export class ItemKeeper {
  readonly #messenger: Messenger
  readonly #table: RoutingTable
  readonly #searcher: Searcher
  readonly #hash: ChordHash
  readonly #options: ChordOptions
  readonly #items: ItemStore
  readonly #putsInFlight = new Set<string>()
  /** The greatest counter used or seen by this node. */
  #counter = 0
  /** The IDs of the predecessor and the replica holders at the last refresh, joined for comparison. */
  #lastHolderIds = ''
  /** True once this node has received its key range from its successor, or has started the ring. */
  hasRange = false
  /** True while the node is in the ring and is not leaving. */
  isOpen = false

  constructor(
    messenger: Messenger,
    table: RoutingTable,
    searcher: Searcher,
    hash: ChordHash,
    options: ChordOptions,
  ) {
    this.#messenger = messenger
    this.#table = table
    this.#searcher = searcher
    this.#hash = hash
    this.#options = options
    this.#items = new ItemStore(options.itemsMax)
  }

  get size(): number {
    return this.#items.size
  }

  ownItems(): ChordItem[] {
    return this.#items.within(this.#table.predecessor?.id, this.#messenger.self.id)
  }

  /** Writes a value at its owner, with a version above every counter that the replicas report. */
  put(request: number, key: string, value: Uint8Array, tries = maxPutTries): void {
    const id = this.#hash(key)
    const done: Settled = (isDone) => this.#messenger.emit({ type: 'putDone', request, isDone })
    const retry = (): void => (tries > 1 ? this.put(request, key, value, tries - 1) : done(false))
    const replied = (isStored: boolean, counter: number): void => {
      this.#counter = Math.max(this.#counter, counter)
      if (isStored) done(true)
      else retry()
    }
    const onFound = ({ owners }: LookupResult): void => {
      const [owner] = owners
      if (owner === undefined) return retry()
      this.#readCounters(key, owners.slice(0, this.#options.copies + 1), () => {
        this.#counter += 1
        const version = { counter: this.#counter, writer: this.#messenger.self.id }
        this.#putAt(owner, { key, id, value, version }, replied)
      })
    }
    this.#searcher.lookup(id, onFound, retry)
  }

  /** Reads from the owner, and falls back to the replicas on its successors. */
  get(request: number, key: string): void {
    const done = (value: Uint8Array | undefined, isDone: boolean): void =>
      this.#messenger.emit({ type: 'getDone', request, value, isDone })
    const ask = (remainingPeers: readonly ChordPeer[], hasAnswer: boolean): void => {
      const [peer, ...others] = remainingPeers
      if (peer === undefined) return done(undefined, hasAnswer)
      const onValue = (value: Uint8Array | undefined) =>
        value === undefined ? ask(others, true) : done(value, true)
      if (peer.id === this.#messenger.self.id) return onValue(this.#items.get(key)?.value)
      const answered = (message: ChordMessage) =>
        onValue(message.type === 'getReply' ? message.value : undefined)
      this.#messenger.ask(peer, { type: 'get', key }, () => ask(others, hasAnswer), answered)
    }
    const onFound = ({ owners }: LookupResult): void => ask(owners.slice(0, this.#options.copies + 1), false)
    this.#searcher.lookup(this.#hash(key), onFound, () => done(undefined, false))
  }

  takePut(message: PutMessage): void {
    // Ignore a resent put while the original waits for its replicas. The original will reply.
    const name = `${message.from.id}/${message.request}`
    if (this.#putsInFlight.has(name)) return
    this.#putsInFlight.add(name)
    this.#putAsOwner(message.item, (isStored, counter) => {
      this.#putsInFlight.delete(name)
      this.#messenger.reply(message, { type: 'putReply', isStored, counter })
    })
  }

  takeGet(message: Extract<ChordMessage, { readonly type: 'get' }>): void {
    this.#messenger.reply(message, { type: 'getReply', value: this.#items.get(message.key)?.value })
  }

  takeGetCounter(message: Extract<ChordMessage, { readonly type: 'getCounter' }>): void {
    const counter = this.#items.get(message.key)?.version.counter ?? 0
    this.#messenger.reply(message, { type: 'counter', counter })
  }

  takeHandOver(message: HandOverMessage): void {
    const { items, isRange } = message
    const isTaken = items.every((item) => this.#items.take(item, this.#messenger.nowMs))
    if (isTaken && isRange && message.from.id === this.#table.successors[0]?.id) this.hasRange = true
    if (isTaken) this.#messenger.reply(message, { type: 'handedOver' })
  }

  /** Sends even an empty range, because the new owner refuses puts until it has received one. */
  handOverRange(to: ChordPeer, from: ChordId, done: Settled): void {
    this.#handOver(to, this.#items.within(from, to.id), done, true)
  }

  handOverAll(to: ChordPeer, done: Settled): void {
    this.#handOver(to, this.ownItems(), done)
  }

  /** Replicates all owned items at once if the predecessor or the replica holders have changed. */
  refreshIfNew(): void {
    const holders = [this.#table.predecessor, ...this.#holders()].map((peer) => peer?.id ?? 'nobody').join()
    if (holders === this.#lastHolderIds) return
    this.#lastHolderIds = holders
    const items = this.ownItems()
    for (const holder of this.#holders()) this.#handOver(holder, items)
  }

  /** Resends the owned items to the replica holders, and returns stale replicas to their owners. */
  refresh(): void {
    const items = this.ownItems()
    for (const holder of this.#holders()) this.#handOver(holder, items)
    const { predecessor } = this.#table
    const sinceMs = this.#messenger.nowMs - maxMissedRefreshes * this.#options.refreshMs
    if (predecessor === undefined) return
    const stale = this.#items.untouched(predecessor.id, this.#messenger.self.id, sinceMs, maxReturned)
    for (const item of stale) this.#returnToOwner(item)
  }

  // Raises `#counter` to the peers' counters. Silent peers are skipped: the owner refuses a counter that is too low.
  #readCounters(key: string, peers: readonly ChordPeer[], done: () => void): void {
    const localCounter = this.#items.get(key)?.version.counter ?? 0
    this.#counter = Math.max(this.#counter, localCounter)
    const others = peers.filter(({ id }) => id !== this.#messenger.self.id)
    let left = others.length
    if (left === 0) return done()
    const settled = (): void => {
      left -= 1
      if (left === 0) done()
    }
    const answered = (reply: ChordMessage): void => {
      if (reply.type === 'counter') this.#counter = Math.max(this.#counter, reply.counter)
      settled()
    }
    for (const peer of others) this.#messenger.ask(peer, { type: 'getCounter', key }, settled, answered)
  }

  #putAt(owner: ChordPeer, item: ChordItem, replied: (isStored: boolean, counter: number) => void): void {
    if (owner.id === this.#messenger.self.id) return this.#putAsOwner(item, replied)
    const answered = (reply: ChordMessage): void =>
      reply.type === 'putReply' ? replied(reply.isStored, reply.counter) : replied(false, 0)
    this.#messenger.ask(owner, { type: 'put', item }, () => replied(false, 0), answered, 'nothing')
  }

  /** Stores an item as its owner. A node without a predecessor cannot know its range, unless it is alone. */
  #putAsOwner(item: ChordItem, done: (isStored: boolean, counter: number) => void): void {
    const { predecessor, successors, hasLost } = this.#table
    const isAlone = successors.length === 0 && !hasLost
    const isOwn =
      predecessor === undefined ? isAlone : belongsTo(predecessor.id, item.id, this.#messenger.self.id)
    if (!isOwn || !this.hasRange || !this.isOpen) return done(false, 0)
    const storedVersion = this.#items.get(item.key)?.version
    if (storedVersion !== undefined && isLater(storedVersion, item.version))
      return done(false, storedVersion.counter)
    if (!this.#items.take(item, this.#messenger.nowMs)) return done(false, 0)
    this.#replicate(item, new Set(), maxCopyRounds, (isDone) => done(isDone, item.version.counter))
  }

  /** Replicates an item. The holders may change meanwhile, so it repeats until all current ones have the item. */
  #replicate(item: ChordItem, storedAt: Set<ChordId>, rounds: number, done: Settled): void {
    const missing = this.#holders().filter(({ id }) => !storedAt.has(id))
    if (missing.length === 0) return done(this.#table.successors.length > 0 || !this.#table.hasLost)
    if (rounds === 0) return done(false)
    let left = missing.length
    for (const holder of missing)
      this.#handOver(holder, [item], (isDone) => {
        if (isDone) storedAt.add(holder.id)
        left -= 1
        if (left === 0) this.#replicate(item, storedAt, rounds - 1, done)
      })
  }

  /** The successors that keep replicas of this node's items. */
  #holders(): readonly ChordPeer[] {
    return this.#table.successors.slice(0, this.#options.copies - 1)
  }

  /** Sends a stale replica to its owner before dropping it. An owner that took over after a crash may lack the item. */
  #returnToOwner(item: ChordItem): void {
    const onFound = ({ owners: [owner] }: LookupResult): void => {
      if (owner === undefined || owner.id === this.#messenger.self.id) return
      this.#handOver(owner, [item], (isDone) => {
        if (isDone) this.#items.drop(item)
      })
    }
    this.#searcher.lookup(item.id, onFound, () => {})
  }

  /** Sends items in bounded messages, and calls `done` when all have settled. `isRange` also sends an empty list. */
  #handOver(to: ChordPeer, items: readonly ChordItem[], done: Settled = () => {}, isRange = false): void {
    const count = Math.max(isRange ? 1 : 0, Math.ceil(items.length / maxHandOverItems))
    let left = count
    if (left === 0) return done(true)
    let isDone = true
    const settle = (isTaken: boolean): void => {
      isDone &&= isTaken
      left -= 1
      if (left === 0) done(isDone)
    }
    for (let part = 0; part < count; part++) {
      const batch = items.slice(part * maxHandOverItems, (part + 1) * maxHandOverItems)
      const body = { type: 'handOver', items: batch, isRange } as const
      this.#messenger.ask(
        to,
        body,
        () => settle(false),
        () => settle(true),
      )
    }
  }
}
