import { type ProcessRecord, version } from '../../core/base/version.ts'
import { anySignal } from '../../core/base/any-signal.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions, KeyValue } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { onOwnLease } from '../../core/leases/own-lease.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { repliersPrefix } from './bus-keys.ts'
import { SubjectTree } from './subject-tree.ts'

export interface ReplierRecord {
  readonly pattern: string
  /** The name under which operators see the replier's process. */
  readonly program: string
}

interface Replier {
  readonly id: string
  /** See `Broadcast.address`. A replier without one gets its requests by broadcast. */
  readonly address?: string | undefined
}

export interface RepliersParts extends LeaseParts {
  readonly program: string
  readonly address: string | undefined
  /** Fires when the service is closed. */
  readonly closing: AbortSignal
}

const ttl = '10s'
const retryMs = 500

/** The store's registry of the bus's reply handlers. A requester picks one, or learns at once that there is none. */
export class Repliers {
  readonly #parts: RepliersParts
  #known: SubjectTree<Replier> | undefined
  #following: Promise<void> | undefined

  constructor(parts: RepliersParts) {
    this.#parts = parts
  }

  /** Registers a handler. Resolves once others can find it, with a function that unregisters it. */
  async announce(id: string, pattern: string, signal: AbortSignal | undefined): Promise<() => Promise<void>> {
    const { closing } = this.#parts
    const ending = new AbortController()
    const registered = Promise.withResolvers<void>()
    const running = this.#keepRegistered(id, pattern, registered, anySignal([closing, ending.signal]))
    const end = async (): Promise<void> => {
      ending.abort()
      await running
    }
    try {
      await untilAborted(registered.promise, signal, ({ reason }) => reason)
    } catch (error) {
      await end()
      throw error
    }
    return end
  }

  /** The handlers that match a subject now, except those in `gone`. */
  async find(subject: string, gone: ReadonlySet<string>, options: CallOptions): Promise<readonly Replier[]> {
    this.#following ??= this.#follow()
    await untilAborted(this.#following, options.signal)
    const matchesIn = (tree: SubjectTree<Replier>): Replier[] =>
      [...tree.matching(subject)].filter(({ id }) => !gone.has(id))
    const known = this.#known === undefined ? [] : matchesIn(this.#known)
    if (known.length > 0) return known
    // The watch may not have reported a new handler yet.
    const { kvs } = await readWholeRange(this.#parts.store, prefixRange(repliersPrefix), options)
    return matchesIn(treeOf(kvs))
  }

  async isServed(pattern: string): Promise<boolean> {
    const { store, closing: signal } = this.#parts
    const { kvs } = await readWholeRange(store, prefixRange(repliersPrefix), { signal })
    return kvs.some((kv) => replierIn(kv)?.pattern === pattern)
  }

  async #keepRegistered(
    id: string,
    pattern: string,
    registered: PromiseWithResolvers<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const { store, world, keeper, program, address } = this.#parts
    const record = { pattern, program, address, althing: version }
    const value = jsonBytes(record satisfies ReplierRecord & ProcessRecord & Omit<Replier, 'id'>)
    const leaseOptions = { world, keeper, ttl, retryMs, what: 'the list of bus repliers' }
    await onOwnLease(leaseOptions, signal, async (lease, ended) => {
      try {
        const put = { op: 'put', key: repliersPrefix + id, value, lease: lease.id } as const
        await store.txn({ then: [put] }, { signal })
        registered.resolve()
      } catch (cause) {
        const error = asAlthingError(cause)
        if (!error.retryable) registered.reject(error)
        throw error
      }
      await untilAborted(new Promise(() => {}), ended)
    })
  }

  /** Watches the registry. Resolves when its first state has arrived. */
  #follow(): Promise<void> {
    const { store, world, closing: signal } = this.#parts
    const first = Promise.withResolvers<void>()
    const onState = ({ kvs }: { readonly kvs: ReadonlyMap<string, KeyValue> }): void => {
      this.#known = treeOf([...kvs.values()])
      first.resolve()
    }
    followRange({ store, world, range: prefixRange(repliersPrefix), signal, onState }).then(
      () => first.resolve(),
      (error: unknown) => {
        this.#following = undefined
        this.#known = undefined
        first.reject(error)
      },
    )
    return first.promise
  }
}

export function replierIn({ value }: KeyValue): ReplierRecord | undefined {
  const { pattern, program } = objectFromBytes<ReplierRecord>(value) ?? {}
  return typeof pattern === 'string' && typeof program === 'string' ? { pattern, program } : undefined
}

function treeOf(kvs: readonly KeyValue[]): SubjectTree<Replier> {
  const tree = new SubjectTree<Replier>()
  for (const kv of kvs) {
    const replier = replierIn(kv)
    const address = objectFromBytes<Replier>(kv.value)?.address
    if (replier !== undefined) tree.add(replier.pattern, { id: kv.key.slice(repliersPrefix.length), address })
  }
  return tree
}
