import { detached } from '../base/async-context.ts'
import { type ByteString, prefixRange } from '../base/bytes.ts'
import { createDeferred, type Deferred } from '../base/deferred.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import { pause, untilAborted } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { SharedReads } from './shared-reads.ts'

/** Prefixes of keys that end with an id. */
export interface EndPlaces {
  /** Has a key while the work goes on. */
  readonly open: ByteString
  /** One of these gets a key when the work ends. */
  readonly ended: readonly ByteString[]
}

interface Waiters {
  readonly end: Deferred<KeyValue | undefined>
  callers: number
}

const retryMs = 200
const readsMax = 64

/** Waits for the end of jobs, tasks and the like. All callers of a process share one watch, which exists only while somebody waits. */
export class EndWatch {
  readonly #store: Store
  readonly #world: World
  readonly #reads: SharedReads
  readonly #places: EndPlaces
  readonly #waiting = new Map<string, Waiters>()
  /** These may have ended before the watch began. */
  readonly #unread = new Set<string>()
  #isReading = false
  #following: AbortController | undefined

  constructor(store: Store, world: World, places: EndPlaces) {
    this.#store = store
    this.#world = world
    this.#reads = new SharedReads(store, world)
    this.#places = places
  }

  /** The record of the end; `undefined` when the store knows nothing of this id. */
  async of(id: string, signal: AbortSignal | undefined): Promise<KeyValue | undefined> {
    const known = this.#waiting.get(id) ?? { end: createDeferred(), callers: 0 }
    known.callers += 1
    this.#waiting.set(id, known)
    if (this.#following === undefined) {
      this.#following = new AbortController()
      const over = this.#following.signal
      for (const prefix of this.#places.ended) void detached(() => this.#follow(prefix, over))
    } else void detached(() => this.#read([id]))
    try {
      return await untilAborted(known.end.promise, signal)
    } finally {
      known.callers -= 1
      if (known.callers === 0) {
        this.#waiting.delete(id)
        this.#unread.delete(id)
      }
      if (this.#waiting.size === 0) this.close()
    }
  }

  close(): void {
    this.#following?.abort()
    this.#following = undefined
    this.#unread.clear()
  }

  async #follow(prefix: ByteString, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        for await (const batch of this.#store.watch({ ...prefixRange(prefix), signal })) {
          if (batch.kind === 'created' || batch.kind === 'resync') void this.#read(this.#waiting.keys())
          if (batch.kind !== 'events') continue
          for (const event of batch.events)
            if (event.type === 'put')
              this.#waiting.get(event.kv.key.slice(prefix.length))?.end.resolve(event.kv)
        }
      } catch (error) {
        if (!signal.aborted) this.#failIfRefused(error)
      }
      await pause(this.#world, retryMs, signal)
    }
  }

  async #read(ids: Iterable<string>): Promise<void> {
    for (const id of ids) this.#unread.add(id)
    if (this.#isReading) return
    this.#isReading = true
    while (this.#unread.size > 0) {
      const reads: Promise<void>[] = []
      for (const id of this.#unread) {
        this.#unread.delete(id)
        if (reads.push(this.#readOne(id)) === readsMax) break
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
      this.#failIfRefused(error)
      if (this.#following === undefined || !this.#waiting.has(id)) return
      this.#unread.add(id)
      await pause(this.#world, retryMs, this.#following.signal)
    }
  }

  #failIfRefused(error: unknown): void {
    if (isAlthingError(error, 'permission-denied'))
      for (const { end } of this.#waiting.values()) end.reject(error)
    else
      reportFailure(
        this.#world,
        'could not watch the store for the results that callers are waiting for; retrying',
        error,
      )
  }
}
