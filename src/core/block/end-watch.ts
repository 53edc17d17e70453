import { detached } from '../base/async-context.ts'
import type { ByteString } from '../base/bytes.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import { pause, untilAborted } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { AddressedWatch, type Addressee } from './addressed-watch.ts'
import { SharedReads } from './shared-reads.ts'

/** The key prefixes of one kind of work. Each key is a prefix followed by the work's id. */
export interface EndPlaces {
  /** A key exists here while the work is unfinished. */
  readonly open: ByteString
  /** One of these prefixes gets a key when the work ends. */
  readonly ended: readonly ByteString[]
}

interface Waiters extends Addressee {
  readonly end: PromiseWithResolvers<KeyValue | undefined>
  callers: number
}

const retryMs = 200
const maxReads = 64
const failure = 'could not watch the store for the results that callers are waiting for; retrying'

/** Waits for the record that ends a job, task or similar work. It watches the store only while a caller waits. */
export class EndWatch {
  readonly #watches: ReadonlyMap<ByteString, AddressedWatch>
  readonly #world: World
  readonly #reads: SharedReads
  readonly #places: EndPlaces
  readonly #waiting = new Map<string, Waiters>()
  /** The ids to read, since their work may have ended before the watch began. */
  readonly #unread = new Set<string>()
  #isReading = false

  constructor(store: Store, world: World, places: EndPlaces) {
    this.#watches = new Map(
      places.ended.map((prefix) => [prefix, new AddressedWatch({ store, world, prefix, failure })]),
    )
    this.#world = world
    this.#reads = new SharedReads(store, world)
    this.#places = places
  }

  /** Resolves with the record of the work's end, or `undefined` if the store knows nothing of this id. */
  async of(id: string, signal: AbortSignal | undefined): Promise<KeyValue | undefined> {
    const waiters = this.#waiting.get(id) ?? this.#follow(id)
    if (waiters.callers++ > 0) waiters.missed(0)
    try {
      return await untilAborted(waiters.end.promise, signal)
    } finally {
      waiters.callers -= 1
      if (waiters.callers === 0) {
        this.#waiting.delete(id)
        this.#unread.delete(id)
        for (const [prefix, watch] of this.#watches) watch.remove(prefix + id, waiters)
      }
    }
  }

  #follow(id: string): Waiters {
    const end = Promise.withResolvers<KeyValue | undefined>()
    const waiters: Waiters = {
      end,
      callers: 0,
      heard: (event) => event.type === 'put' && end.resolve(event.kv),
      missed: () => void detached(() => this.#read(id)),
      failed: (error) => isAlthingError(error, 'permission-denied') && end.reject(error),
    }
    this.#waiting.set(id, waiters)
    for (const [prefix, watch] of this.#watches) watch.add(prefix + id, waiters)
    return waiters
  }

  /** Queues a read of this id. One loop does all reads, up to `maxReads` at a time. */
  async #read(wanted: string): Promise<void> {
    this.#unread.add(wanted)
    if (this.#isReading) return
    this.#isReading = true
    // The watch reports its other ids in this same turn, so wait for them.
    await Promise.resolve()
    while (this.#unread.size > 0) {
      const reads: Promise<void>[] = []
      for (const id of this.#unread) {
        this.#unread.delete(id)
        if (reads.push(this.#readOne(id)) === maxReads) break
      }
      await Promise.all(reads)
    }
    this.#isReading = false
  }

  async #readOne(id: string): Promise<void> {
    const { open, ended } = this.#places
    const awaited = this.#waiting.get(id)
    try {
      const [work, ...ends] = await this.#reads.read([open, ...ended].map((prefix) => prefix + id))
      const end = ends.find((each) => each !== undefined)
      if (end !== undefined || work === undefined) awaited?.end.resolve(end)
    } catch (error) {
      if (isAlthingError(error, 'permission-denied')) return awaited?.end.reject(error)
      reportFailure(this.#world, failure, error)
      if (!this.#waiting.has(id)) return
      this.#unread.add(id)
      await pause(this.#world, retryMs)
    }
  }
}
