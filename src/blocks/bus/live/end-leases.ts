import type { StoreParts } from '../../../core/block/store-parts.ts'
import { limitsOf } from '../../../core/contracts/store.ts'

const batchSize = 8
/** A spare lease lasts longer than it must by this share of its TTL, or by `maxSpareMs`. It is used within that time. */
const spareShare = 1 / 100
const maxSpareMs = 2_000

interface Spares {
  readonly untilMs: number
  readonly leases: Promise<number>[]
}

// Grants the leases of ended streams. While streams end in quick succession, it grants several in one request, so most
// runs end without waiting for one. Streams cannot share a lease, since the resume of a run revokes that of its stream.
export class EndLeases {
  readonly #parts: StoreParts
  readonly #sparesByTtl = new Map<number, Spares>()

  constructor(parts: StoreParts) {
    this.#parts = parts
  }

  /** Resolves with an unused lease that lasts at least `ttlMs`. It may have been lost since, as in a restore. */
  take(ttlMs: number): Promise<number> {
    const nowMs = this.#parts.world.clock.monotonicMs()
    for (const [each, { untilMs }] of this.#sparesByTtl) if (untilMs <= nowMs) this.#sparesByTtl.delete(each)
    const spares = this.#sparesByTtl.get(ttlMs)
    const spare = spares?.leases.pop()
    if (spare !== undefined) return spare.catch(() => this.grant(ttlMs))
    const spareMs = Math.min(maxSpareMs, ttlMs * spareShare)
    const leases = Array.from({ length: spares ? batchSize - 1 : 0 }, () => this.grant(ttlMs + spareMs))
    for (const lease of leases) lease.catch(() => {})
    this.#sparesByTtl.set(ttlMs, { untilMs: nowMs + spareMs, leases })
    return this.grant(ttlMs)
  }

  async grant(ttlMs: number): Promise<number> {
    const { store } = this.#parts
    const { leaseTtlMsMax } = limitsOf(store.capabilities)
    return (await store.grantLease({ ttlMs: Math.min(Math.ceil(ttlMs), leaseTtlMsMax) })).lease
  }
}
