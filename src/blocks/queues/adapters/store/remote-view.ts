// Runs the synchronous queue model against a remote store, at one revision. A key that is not fetched yet reads as
// absent, and is noted. The noted keys are then fetched together, and the model runs again, until it lacks none.
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import {
  type CallOptions,
  type KeyValue,
  limitsOf,
  type RangeRequest,
} from '../../../../core/contracts/store.ts'
import { modelKinds, queuesRoot } from '../../model/layout.ts'
import type { KeyStore, KeyView } from './backend.ts'

/** A scan reads at least this many pages of an index, which costs less than another round trip. */
const minScan = 4
/** How often a read starts over because the store has compacted its revision. */
const maxRestarts = 3
const modelKey = new RegExp(`^${queuesRoot}[^/]+/(${modelKinds.join('|')})`)
const isHead = ({ key }: RangeRequest): boolean => key.endsWith('/head')

export async function readRemotely<Result>(
  store: KeyStore,
  evaluate: (view: KeyView) => Result,
  options?: CallOptions,
): Promise<Result> {
  for (let view = new RemoteView(store, options), restarts = 0; ;) {
    const result = evaluate(view)
    if (view.isComplete) return result
    try {
      await view.fetch()
    } catch (error) {
      if (!isAlthingError(error, 'compacted') || ++restarts > maxRestarts) throw error
      view = new RemoteView(store, options)
    }
  }
}

interface Fetched {
  readonly request: RangeRequest
  readonly kvs: readonly KeyValue[]
  readonly more: boolean
}

class RemoteView implements KeyView {
  readonly #store: KeyStore
  readonly #options: CallOptions | undefined
  readonly #keys = new Map<string, KeyValue | undefined>()
  /** The fetched ranges, by their end keys. */
  readonly #ranges = new Map<string | null, Fetched[]>()
  readonly #missing = new Map<string, RangeRequest>()
  #revision: number | undefined

  constructor(store: KeyStore, options: CallOptions | undefined) {
    this.#store = store
    this.#options = options
  }

  get isComplete(): boolean {
    return this.#missing.size === 0
  }

  get(key: string): KeyValue | undefined {
    if (!this.#keys.has(key)) this.#missing.set(key, { key })
    return this.#keys.get(key)
  }

  /** Answers from a fetched range that covers the request. Otherwise it notes the request, and finds nothing. */
  scan(from: string, end: string | null, limit: number, isDescending = false): readonly KeyValue[] {
    if (end !== null && end <= from) return []
    const order = isDescending ? 'descending' : 'ascending'
    for (const { request, kvs, more } of this.#ranges.get(end) ?? []) {
      if (request.key > from || request.order !== order) continue
      const found = kvs.filter(({ key }) => key >= from)
      if (!more || found.length >= limit) return found.slice(0, limit)
    }
    // A limit of 0 makes the store read the whole range.
    const isUnlimited = limit > 2 ** 30
    const fetchLimit = isUnlimited ? 0 : Math.max(limit, minScan)
    // Keys are bytes, so the separator U+0100 occurs in none.
    this.#missing.set(`${from}\u0100${end}`, { key: from, end, order, limit: fetchLimit, skipCount: true })
    return []
  }

  async fetch(): Promise<void> {
    // The queues' heads go first: the first read sets the revision, which on shards covers only its own keys.
    const requests = [...this.#missing.values()].sort((a, b) => Number(isHead(b)) - Number(isHead(a)))
    this.#missing.clear()
    while (requests.length > 0) {
      const part = requests.splice(0, limitsOf(this.#store.capabilities).txnOperationsMax)
      const then = part.map(
        (request) => ({ op: 'range', ...request, revision: this.#revisionOf(request) }) as const,
      )
      const { replies, revision } = await this.#store.txn({ then }, this.#options)
      this.#revision ??= revision
      for (const [index, reply] of replies.entries()) {
        if (reply.op !== 'range') continue
        const fetched = { request: part[index] as RangeRequest, kvs: reply.kvs, more: reply.more }
        this.#cache(reply.more ? await this.#completed(fetched) : fetched)
      }
    }
  }

  /** Returns no revision for a caller's own keys on shards: no head guards them, so they may be newer. */
  #revisionOf({ key }: RangeRequest): number | undefined {
    return this.#store.capabilities.sharded === true && !modelKey.test(key) ? undefined : this.#revision
  }

  /** Reads the rest of a range that the limit on a reply's size has cut short. */
  async #completed({ request, kvs, more }: Fetched): Promise<Fetched> {
    while (more && kvs.length < (request.limit || Infinity)) {
      const last = kvs.at(-1)?.key
      const afterLast = request.order === 'descending' ? { end: last } : { key: `${last}\0` }
      const rest = last === undefined ? {} : afterLast
      const reply = await this.#store.range(
        { ...request, ...rest, revision: this.#revisionOf(request) },
        this.#options,
      )
      kvs = kvs.concat(reply.kvs)
      more = reply.more
    }
    return { request, kvs, more }
  }

  #cache(fetched: Fetched): void {
    const { key, end } = fetched.request
    if (end === undefined) this.#keys.set(key, fetched.kvs[0])
    else this.#ranges.set(end, [fetched, ...(this.#ranges.get(end) ?? [])])
  }
}
