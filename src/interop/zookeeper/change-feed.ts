// The ZooKeeper endpoint's only watch on the node's replica. It covers all keys, so it learns of every revision. It
// gets each change synchronously, as that is applied, and lags only after a large delete or an installed snapshot.
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyRange, WatchBatch, WatchEvent } from '../../core/contracts/store.ts'
import type { StoreHost } from '../../cluster/store/store-host.ts'
import type { Watcher } from '../../cluster/store/watch-hub.ts'
import { eventKey, eventRevision } from '../../core/model/key-space.ts'
import { systemPrefix } from '../../core/model/system-keys.ts'

export interface FeedListener {
  /** The key ranges that the listener needs. Changes of other keys may be left out. */
  readonly needs: readonly KeyRange[]
  /** Gets the events of one revision. */
  changed(events: readonly WatchEvent[]): void
  /** Called if some changes were not delivered. */
  missed(cause: unknown): void
}

interface Waiter {
  readonly revision: number
  resolve(): void
  reject(error: Error): void
}

export function isIn({ key, end }: KeyRange, event: WatchEvent): boolean {
  return eventKey(event) >= key && (typeof end !== 'string' || eventKey(event) < end)
}

export class ChangeFeed {
  /** All changes up to this revision have been delivered. */
  revision = 0
  readonly #host: StoreHost
  readonly #listener: FeedListener
  readonly #watcher: Watcher
  #waiters: Waiter[] = []

  constructor(host: StoreHost, listener: FeedListener) {
    this.#host = host
    this.#listener = listener
    const sink = { push: (batch: WatchBatch) => this.#push(batch), needs: listener.needs }
    this.#watcher = host.watches.add({ key: systemPrefix, end: null, previous: true }, sink)
  }

  /** True if a read would show a change that has not been delivered yet. */
  get isBehind(): boolean {
    return this.revision < this.#host.model.revision
  }

  /** Waits until the feed has delivered this revision (default: the replica's). Rejects with `closed`. */
  reached(revision = this.#host.model.revision): Promise<void> {
    if (revision <= this.revision) return Promise.resolve()
    return new Promise((resolve, reject) => this.#waiters.push({ revision, resolve, reject }))
  }

  close(): void {
    this.#watcher.close()
    for (const waiter of this.#waiters.splice(0))
      waiter.reject(refusal('closed', 'the ZooKeeper endpoint is closed'))
  }

  #push(batch: WatchBatch): boolean {
    try {
      if (batch.kind === 'events') this.#deliverByRevision(batch.events)
      if (batch.kind === 'resync') this.#listener.missed('the node fell behind the history')
    } catch (error) {
      // This runs while the node applies its log, which must go on.
      this.#listener.missed(error)
    }
    this.revision = batch.revision
    if (this.#waiters.length === 0) return true
    for (const waiter of this.#waiters) if (waiter.revision <= this.revision) waiter.resolve()
    this.#waiters = this.#waiters.filter(({ revision }) => revision > this.revision)
    return true
  }

  #deliverByRevision(events: readonly WatchEvent[]): void {
    for (let from = 0, to = 0; from < events.length; from = to) {
      const revision = eventRevision(events[from] as WatchEvent)
      while (to < events.length && eventRevision(events[to] as WatchEvent) === revision) to++
      this.#listener.changed(to - from === events.length ? events : events.slice(from, to))
    }
  }
}
