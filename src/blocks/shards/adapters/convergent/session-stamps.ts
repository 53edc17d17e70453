import type { StoreSession } from '../../../../core/contracts/store.ts'
import type { ConvergentAnswer } from '../../server/convergent-calls.ts'
import { type Cause, type Causes, maxWriters } from '../../../../protocols/convergent/causes.ts'
import type { Stamps } from '../../../../protocols/convergent/stamps.ts'

const counterName = /^v([1-9]\d{0,9})\.([1-9]\d{0,9})$/

/**
 * What a convergent store keeps in a session: for each shard, the last write of each copy that it has made or seen (Terry and others, *Session Guarantees for Weakly Consistent
 * Replicated Data*, 1994). The counters may come from a cookie, so a copy takes none on trust.
 */
export class SessionStamps {
  readonly #session: StoreSession
  readonly #shards: ReadonlySet<number>

  constructor(session: StoreSession, shards: ReadonlySet<number>) {
    this.#session = session
    this.#shards = shards
  }

  /** All that it has seen of this store. Forgets what cannot be true. */
  causes(): Causes {
    const causes: Cause[] = []
    const writers = new Map<number, number>()
    for (const name of [...this.#session.names()]) {
      const [, shard = 0, writer = 0] = counterName.exec(name)?.map(Number) ?? []
      if (!this.#shards.has(shard)) continue
      const stamp = this.#session.get(name)
      const count = (writers.get(shard) ?? 0) + 1
      writers.set(shard, count)
      if (Number.isSafeInteger(stamp) && stamp > 0 && count <= maxWriters) causes.push([shard, writer, stamp])
      else this.#session.forget(name)
    }
    return causes
  }

  /** `sent`: the floor that the call had. */
  saw(shard: number, sent: Stamps, { forget, floor, after }: ConvergentAnswer): void {
    const session = this.#session
    // Another call may have raised it meanwhile, at a copy that knows better.
    for (const writer of forget)
      if (session.get(nameOf(shard, writer)) === sent.get(writer)) session.forget(nameOf(shard, writer))
    for (const [writer, stamp] of floor) session.raise(nameOf(shard, writer), stamp)
    for (const [of, writer, stamp] of after)
      if (this.#shards.has(of)) session.raise(nameOf(of, writer), stamp)
  }
}

export function floorOf(causes: Causes, shard: number): Stamps {
  return new Map(causes.filter(([of]) => of === shard).map(([, writer, stamp]) => [writer, stamp]))
}

function nameOf(shard: number, writer: number): string {
  return `v${shard}.${writer}`
}
