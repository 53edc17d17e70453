import type { ByteString } from '../../core/base/bytes.ts'
import type { Fence } from '../../core/block/fencing.ts'
import type { KeyValue, WatchEvent } from '../../core/contracts/store.ts'
import type { WaitQueue, QueueView } from './wait-queue.ts'

/** A view of a wait queue, with the revision at which it was read. */
export interface ViewAtRevision {
  readonly view: QueueView
  readonly revision: number
}

/**
 * Keeps a semaphore waiter's view of its queue current from watch events, so that its turn needs no read. The view
 * splits the queue's keys by create revision: `before` the waiter's own token, and `later`.
 */
export class FollowedView {
  readonly #queue: WaitQueue
  readonly #ownToken: number
  readonly #counts: readonly number[]
  readonly #hasLater: boolean
  readonly #kvs = new Map<ByteString, KeyValue>()
  #revision: number

  constructor(queue: WaitQueue, own: Fence, { view, revision }: ViewAtRevision) {
    const { before, later = [], storedLimit, counts } = view
    this.#queue = queue
    this.#ownToken = own.token
    this.#counts = counts
    // The first read comes before this waiter's key exists. Without that key, later waiters would seem to be holders.
    this.#hasLater = later.some(({ key }) => key === own.key)
    this.#revision = revision
    for (const kv of [...before, ...later]) this.#kvs.set(kv.key, kv)
    if (storedLimit !== undefined) this.#kvs.set(storedLimit.key, storedLimit)
  }

  get snapshot(): ViewAtRevision {
    const kvs = [...this.#kvs.values()]
    const view = {
      before: kvs.filter(({ createRevision }) => createRevision < this.#ownToken),
      hasAllBefore: true,
      counts: this.#counts,
      later: this.#hasLater
        ? kvs.filter(({ createRevision }) => createRevision >= this.#ownToken)
        : undefined,
      storedLimit: kvs.find(({ key }) => key === this.#queue.limitKey),
    }
    return { view, revision: this.#revision }
  }

  apply(events: readonly WatchEvent[]): void {
    for (const event of events) {
      if (event.type === 'put') this.#kvs.set(event.kv.key, event.kv)
      else this.#kvs.delete(event.key)
      this.#revision = event.type === 'put' ? event.kv.modRevision : event.modRevision
    }
  }
}
