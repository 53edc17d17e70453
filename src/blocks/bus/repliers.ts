import { type ProcessRecord, version } from '../../core/base/version.ts'
import { anySignal } from '../../core/base/any-signal.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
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
  /** Who it is, in its own words: host and process. */
  readonly program: string
}

interface Replier {
  readonly id: string
  /** See `Broadcast.address`. Without one, it gets its requests by broadcast. */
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

/** Who replies to what, as the store says it: so an asker knows at once when nobody does, and asks one of them alone. */
export class Repliers {
  readonly #parts: RepliersParts
  #known: SubjectTree<Replier> | undefined
  #following: Promise<void> | undefined

  constructor(parts: RepliersParts) {
    this.#parts = parts
  }

  /** Resolves once others can find it, with what takes it back. */
  async announce(id: string, pattern: string, signal: AbortSignal | undefined): Promise<() => Promise<void>> {
    const { closing } = this.#parts
    const ending = new AbortController()
    const told = createDeferred<void>()
    const running = this.#tell(id, pattern, told, anySignal([closing, ending.signal]))
    const end = async (): Promise<void> => {
      ending.abort()
      await running
    }
    try {
      await untilAborted(told.promise, signal, ({ reason }) => reason)
    } catch (error) {
      await end()
      throw error
    }
    return end
  }

  /** Those who reply to a subject now, without those that are known to have left. */
  async find(subject: string, gone: ReadonlySet<string>, options: CallOptions): Promise<readonly Replier[]> {
    this.#following ??= this.#follow()
    await untilAborted(this.#following, options.signal)
    const without = (tree: SubjectTree<Replier>): Replier[] =>
      [...tree.matching(subject)].filter(({ id }) => !gone.has(id))
    const known = this.#known === undefined ? [] : without(this.#known)
    if (known.length > 0) return known
    // The newest may not have been heard of yet.
    const { kvs } = await readWholeRange(this.#parts.store, prefixRange(repliersPrefix), options)
    return without(treeOf(kvs))
  }

  async isServed(pattern: string): Promise<boolean> {
    const { store, closing: signal } = this.#parts
    const { kvs } = await readWholeRange(store, prefixRange(repliersPrefix), { signal })
    return kvs.some((kv) => replierIn(kv)?.pattern === pattern)
  }

  async #tell(id: string, pattern: string, told: Deferred<void>, signal: AbortSignal): Promise<void> {
    const { store, world, keeper, program, address } = this.#parts
    const record = { pattern, program, address, althing: version }
    const value = jsonBytes(record satisfies ReplierRecord & ProcessRecord & Omit<Replier, 'id'>)
    const lasting = { world, keeper, ttl, retryMs, what: 'the list of bus repliers' }
    await onOwnLease(lasting, signal, async (lease, ended) => {
      try {
        const put = { op: 'put', key: repliersPrefix + id, value, lease: lease.id } as const
        await store.txn({ then: [put] }, { signal })
        told.resolve()
      } catch (cause) {
        const error = asAlthingError(cause)
        if (!error.retryable) told.reject(error)
        throw error
      }
      await untilAborted(new Promise(() => {}), ended)
    })
  }

  /** Resolves when the first state is there. */
  #follow(): Promise<void> {
    const { store, world, closing: signal } = this.#parts
    const first = createDeferred<void>()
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
