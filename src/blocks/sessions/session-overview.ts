import { type ByteString, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue, Store } from '../../core/contracts/store.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { storedSegments } from '../../core/messages/stored-names.ts'
import { ownersPrefix, SessionKeys } from './session-keys.ts'
import type { OwnerEntry } from './session-store.ts'
import { assertKnownOptions, callOptions } from '../../core/contracts/known-options.ts'
import { type Listing, listing, pagedListing } from '../../core/contracts/listing.ts'
import { didYouMean } from '../../core/contracts/no-such-name.ts'

export interface SessionCount {
  readonly name: string
  readonly sessions: number
}

export interface ShownSession {
  readonly id: string
  readonly user: string | null
  readonly worker: string
  readonly program: string
  readonly sinceMs: number
}

export interface SessionWorker {
  readonly worker: string
  readonly program: string
  readonly sessions: number
}

const pageSize = 1_000

/** The time for which a handover request stays in the store. */
const requestMs = 60_000

/** Lists and moves the sessions of all workers, for operators. */
export class SessionOverview {
  readonly #store: Store

  constructor(store: Store) {
    this.#store = store
  }

  /** Lists each session name, with the number of sessions that workers hold now. */
  list(options: CallOptions = {}): Listing<SessionCount> {
    return listing(async () => {
      options = callOptions(options)
      const counts: SessionCount[] = []
      for (const segment of await storedSegments(this.#store, ownersPrefix, options)) {
        const owners = prefixRange(`${ownersPrefix}${segment}/`)
        const { count } = await this.#store.range({ ...owners, countOnly: true }, options)
        counts.push({ name: nameOfSegment(segment), sessions: count })
      }
      return counts
    })
  }

  /** Lists the sessions with one name in the order of their ids, starting after the id `after`. */
  sessions(
    name: string,
    page: { readonly limit: number; readonly after?: string | undefined },
    options?: CallOptions,
  ): Listing<ShownSession> {
    const read = async (after: string | undefined): Promise<readonly ShownSession[]> => {
      assertKnownOptions(page, ['limit', 'after'])
      options = callOptions(options)
      const { key, end } = new SessionKeys(name).owners
      const from = after === undefined ? key : `${key}${after}\u0000`
      const { kvs } = await this.#store.range({ key: from, end, limit: page.limit, skipCount: true }, options)
      return kvs.map((kv) => shownFrom(kv, key))
    }
    return pagedListing(
      () => read(page.after),
      (shown) => shown,
      (shown) => (shown.length === 0 || shown.length < page.limit ? undefined : read(shown.at(-1)?.id)),
    )
  }

  /** Lists the workers that hold sessions with this name, busiest first. This reads all the sessions. */
  workers(name: string, options?: CallOptions): Listing<SessionWorker> {
    return listing(async () => {
      const counts = new Map<string, SessionWorker>()
      for await (const { worker, program } of this.sessions(name, { limit: pageSize }, options)) {
        const count = counts.get(worker) ?? { worker, program, sessions: 0 }
        counts.set(worker, { ...count, sessions: count.sessions + 1 })
      }
      return [...counts.values()].toSorted(
        (a, b) => b.sessions - a.sessions || (a.worker < b.worker ? -1 : 1),
      )
    })
  }

  /** Asks a worker to hand over its current sessions within 10 s. Rejects with `not-found` if it has none. */
  async moveAll(name: string, worker: string, options?: CallOptions): Promise<SessionWorker> {
    options = callOptions(options)
    const workers = await this.workers(name, options)
    const target = workers.find((each) => each.worker === worker)
    if (target === undefined) {
      const workerIds = workers.map((each) => each.worker)
      const message = `no worker "${worker}" has sessions of "${name}"${didYouMean(worker, workerIds)}`
      throw refusal('not-found', message, { name, worker })
    }
    await this.#request(new SessionKeys(name).requestForAll(worker), options)
    return target
  }

  /** Moves a session to the worker that its client reaches next. Rejects with `not-found` if no worker has it. */
  async move(name: string, id: string, options?: CallOptions): Promise<ShownSession> {
    options = callOptions(options)
    const keys = new SessionKeys(name)
    const { kvs } = await this.#store.range({ key: keys.owner(id) }, options)
    const [owner] = kvs
    if (owner === undefined)
      throw refusal('not-found', `no worker has a session "${id}" of "${name}"`, { name, id })
    const shown = shownFrom(owner, keys.owners.key)
    await this.#request(keys.request(shown.worker, id), options)
    return shown
  }

  async #request(key: ByteString, options?: CallOptions): Promise<void> {
    const { lease } = await this.#store.grantLease({ ttlMs: requestMs }, options)
    await this.#store.txn({ then: [{ op: 'put', key, value: new Uint8Array(), lease }] }, options)
  }
}

function shownFrom({ key, value }: KeyValue, prefix: string): ShownSession {
  const { user, worker = '', program = '', sinceMs = 0 } = objectFromBytes<OwnerEntry>(value) ?? {}
  return { id: key.slice(prefix.length), user: user ?? null, worker, program, sinceMs }
}
