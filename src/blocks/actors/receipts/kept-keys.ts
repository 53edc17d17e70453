// Hosts hold receipts (the results of recent calls) in memory, so those last only a minute. A call whose idempotency
// key must last longer also gets a record of its own in the store: a "kept result".
import { createHash } from 'node:crypto'
import { prefixRange } from '../../../core/base/bytes.ts'
import { hasKeys } from '../../../core/block/range-pages.ts'
import type { ActorKind } from '../actor-kind.ts'
import { actorLimits, longCallMark, type Request } from '../actor-parts.ts'
import type { Silo } from '../hosting/silo.ts'
import type { Partition } from '../placement/partition.ts'
import { receiptName } from './receipts.ts'

/** The store key of this call's kept result, or `undefined` if its receipt is enough. */
export function keptKeyOf(kind: ActorKind, request: Request): string | undefined {
  if (request.key === undefined) return undefined
  if (keepMsOf(kind, request) <= actorLimits.maxTimeoutMs && !isLongCall(request)) return undefined
  return kind.keys.results + createHash('sha256').update(receiptName(request)).digest('base64url')
}

/** The prefix of an actor's index keys. Each is empty, and lets an erasure find one kept result. */
export function keptIndexOf(id: string): string {
  return `.${createHash('sha256').update(id).digest('base64url').slice(0, 22)}.`
}

export function indexKeyOf({ keys: { results } }: ActorKind, id: string, keptKey: string): string {
  return results + keptIndexOf(id) + keptKey.slice(results.length)
}

/** True if the caller generated the key, because the call may outlast its receipt. */
export function isLongCall({ key }: Request): boolean {
  return key !== undefined && key.startsWith(longCallMark)
}

export function keepMsOf(kind: ActorKind, request: Request): number {
  if (kind.hasTimeout && isLongCall(request)) return kind.maxCallMs + actorLimits.receiptMs
  return Math.max(kind.keepKeysMs, request.keepMs ?? 0)
}

const recheckMs = 60_000

/** Reads kept results. Those from before a type was spread over stores stay in the main store until they expire. */
export class KeptResults {
  readonly #silo: Silo
  #mainMayHaveResults = true
  #checkedMs = -Infinity

  constructor(silo: Silo) {
    this.#silo = silo
  }

  /** Returns the call's result, if it has run before. */
  async get({ store }: Partition, key: string): Promise<Uint8Array | undefined> {
    const inHome = store.keyOf(key) === key ? undefined : store.range({ key: store.keyOf(key) })
    const [reply, old] = await Promise.all([inHome, this.#inMain(key)])
    return (reply?.kvs[0] ?? old)?.value
  }

  async #inMain(key: string) {
    const { store, kind, signal, view, nowMs } = this.#silo
    if (this.#mainMayHaveResults && view.homes?.isReady === true && nowMs - this.#checkedMs > recheckMs) {
      this.#checkedMs = nowMs
      this.#mainMayHaveResults = await this.#silo.insist(() =>
        hasKeys(store, prefixRange(kind.keys.results), { signal }),
      )
    }
    return this.#mainMayHaveResults
      ? (await this.#silo.insist(() => store.range({ key }, { signal }))).kvs[0]
      : undefined
  }
}
