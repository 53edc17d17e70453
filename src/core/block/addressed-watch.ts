import { microtask } from '../base/microtask.ts'
import { type ByteString, prefixRange } from '../base/bytes.ts'
import type { KeyRange, WatchBatch, WatchEvent } from '../contracts/store.ts'
import { clientStateOf } from './client-state.ts'
import { keepWatching, type KeepWatchingOptions } from './keep-watching.ts'

export interface AddressedWatchOptions
  extends Pick<KeepWatchingOptions, 'store' | 'world' | 'failure' | 'subject'> {
  readonly prefix: ByteString
  /** Each address is a folder directly under the prefix, and ends with `/`. By default it is one key. */
  readonly hasFolders?: boolean
}

/** A listener for one address. */
export interface Addressee {
  heard(event: WatchEvent, revision: number): void
  /** Changes up to this revision may not have been reported, so read them. Always called before the first event. */
  missed(revision: number): void
  /** The watch has failed, and will be reopened unless the store is closed. */
  failed?(error: unknown): void
}

/** One watch on the store, and the addresses that it serves. */
interface Feed {
  readonly stop: AbortController
  readonly addresses: Set<ByteString>
  /** The revision of its last batch, or 0 if it failed before any. Once set, a new addressee reads at once. */
  revision?: number
}

/** A shared watch may deliver this many useless events for each useful one, since separate watches cost too. */
const wastePerEvent = 3
const freeWaste = 8
/** The limit for one client, which may have 10,000 watches in all. Further addresses always share a watch. */
const maxWatches = 1_000
/** After a split, this many new addresses get their own watch before sharing is tried again. */
const addsAfterSplit = 64

/**
 * Watches the addresses (keys or folders) under a prefix that concern this process, at a cost that does not grow with
 * the work of others. Addresses share one watch of the prefix while its events are mostly theirs. Otherwise it is
 * split, without a gap, into one watch each.
 */
export class AddressedWatch {
  readonly #options: AddressedWatchOptions
  readonly #entries = new Map<ByteString, { feed: Feed; readonly addressees: Set<Addressee> }>()
  readonly #clientFeeds: Set<object>
  #shared: Feed | undefined
  /** Grows with the shared watch's useless events, and shrinks with its useful ones. */
  #waste = 0
  #separateAdds = 0

  constructor(options: AddressedWatchOptions) {
    this.#options = options
    this.#clientFeeds = clientStateOf(options.store).feeds
  }

  /** Starts listening. The address includes the prefix. */
  add(address: ByteString, addressee: Addressee): void {
    const entry = this.#entries.get(address) ?? { feed: this.#feedFor(address), addressees: new Set() }
    this.#entries.set(address, entry)
    entry.feed.addresses.add(address)
    entry.addressees.add(addressee)
    if (entry.feed.revision !== undefined) addressee.missed(entry.feed.revision)
  }

  /** Idempotent. */
  remove(address: ByteString, addressee: Addressee): void {
    const entry = this.#entries.get(address)
    if (entry?.addressees.delete(addressee) !== true || entry.addressees.size > 0) return
    this.#entries.delete(address)
    entry.feed.addresses.delete(address)
    if (entry.feed !== this.#shared) entry.feed.stop.abort()
    if (this.#entries.size === 0) this.#endShared()
  }

  clear(): void {
    for (const { feed } of this.#entries.values()) feed.stop.abort()
    this.#entries.clear()
    this.#endShared()
  }

  #feedFor(address: ByteString): Feed {
    if (this.#shared !== undefined) return this.#shared
    if (this.#clientFeeds.size < maxWatches && this.#separateAdds-- > 0)
      return this.#open(this.#rangeOf(address))
    this.#shared = this.#open(prefixRange(this.#options.prefix))
    return this.#shared
  }

  #rangeOf(address: ByteString): KeyRange {
    return this.#options.hasFolders === true ? prefixRange(address) : { key: address }
  }

  #open(range: KeyRange, fromRevision?: number): Feed {
    const feed: Feed = { stop: new AbortController(), addresses: new Set() }
    this.#clientFeeds.add(feed)
    feed.stop.signal.addEventListener('abort', () => this.#clientFeeds.delete(feed))
    const onBatch = (batch: WatchBatch): void => this.#deliver(feed, batch)
    const onError = (error: unknown): void => {
      feed.revision ??= 0
      for (const addressee of this.#addresseesOf(feed)) addressee.failed?.(error)
    }
    // A store may refuse at once, before the feed has its addresses.
    const { signal } = feed.stop
    microtask(() => void keepWatching({ ...this.#options, range, fromRevision, signal, onBatch, onError }))
    return feed
  }

  *#addresseesOf({ addresses }: Feed): Iterable<Addressee> {
    for (const address of addresses) yield* this.#entries.get(address)?.addressees ?? []
  }

  /** Passes each event to the listeners of its address, and splits the shared watch if too many have none. */
  #deliver(feed: Feed, batch: WatchBatch): void {
    feed.revision = batch.revision
    if (batch.kind !== 'events') {
      for (const addressee of this.#addresseesOf(feed)) addressee.missed(batch.revision)
      return
    }
    const { prefix, hasFolders } = this.#options
    let waste = 0
    for (const event of batch.events) {
      const { key } = event.type === 'put' ? event.kv : event
      const entry = this.#entries.get(hasFolders ? key.slice(0, key.indexOf('/', prefix.length) + 1) : key)
      waste += entry?.feed === feed ? -wastePerEvent : 1
      if (entry?.feed === feed)
        for (const addressee of entry.addressees) addressee.heard(event, batch.revision)
    }
    if (feed !== this.#shared) return
    this.#waste = Math.max(0, this.#waste + waste)
    const { size } = feed.addresses
    if (this.#waste > freeWaste + size && this.#clientFeeds.size + size <= maxWatches)
      this.#split(batch.revision + 1)
  }

  #split(fromRevision: number): void {
    for (const [address, entry] of this.#entries) {
      if (entry.feed !== this.#shared) continue
      entry.feed = this.#open(this.#rangeOf(address), fromRevision)
      entry.feed.addresses.add(address)
    }
    this.#separateAdds = addsAfterSplit
    this.#waste = 0
    this.#endShared()
  }

  #endShared(): void {
    this.#shared?.stop.abort()
    this.#shared = undefined
  }
}
