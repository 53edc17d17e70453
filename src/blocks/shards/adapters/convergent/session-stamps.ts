import type { StoreSession } from '../../../../core/contracts/store.ts'
import type { ConvergentAnswer } from '../../server/convergent-calls.ts'
import { type Cause, type Causes, maxWriters } from '../../../../protocols/convergent/causes.ts'
import type { Stamps } from '../../../../protocols/convergent/stamps.ts'

/**
 * A session's counter is named `vSHARD.WRITER`, such as `v7.2`. It holds the stamp of that replica's last seen write.
 */
const counterName = /^v([1-9]\d{0,9})\.([1-9]\d{0,9})$/

/**
 * The version vectors that a session keeps for a convergent store: for each shard, the last write by each replica
 * that it has seen (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", 1994). They may come
 * from a cookie, so replicas do not trust them.
 */
export class SessionStamps {
  readonly #session: StoreSession
  readonly #shards: ReadonlySet<number>

  constructor(session: StoreSession, shards: ReadonlySet<number>) {
    this.#session = session
    this.#shards = shards
  }

  /** Returns the writes that the session has seen in this store, and discards invalid counters. */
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

  /** Updates the session from a shard's answer. `sent` is the version vector that the request carried. */
  saw(shard: number, sent: Stamps, { forget, floor, after }: ConvergentAnswer): void {
    const session = this.#session
    // Keep a counter that another call has raised meanwhile, at a more up-to-date replica.
    for (const writer of forget)
      if (session.get(nameOf(shard, writer)) === sent.get(writer)) session.forget(nameOf(shard, writer))
    for (const [writer, stamp] of floor) session.raise(nameOf(shard, writer), stamp)
    for (const [causeShard, writer, stamp] of after)
      if (this.#shards.has(causeShard)) session.raise(nameOf(causeShard, writer), stamp)
  }
}

/** Returns one shard's version vector: the writes that its replica must have before it answers. */
export function floorOf(causes: Causes, shard: number): Stamps {
  return new Map(
    causes.filter(([causeShard]) => causeShard === shard).map(([, writer, stamp]) => [writer, stamp]),
  )
}

function nameOf(shard: number, writer: number): string {
  return `v${shard}.${writer}`
}
