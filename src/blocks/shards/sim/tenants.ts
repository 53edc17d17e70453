import { pause } from '../../../core/contracts/waiting.ts'
import { leased, rangeOf } from './keys.ts'
import { putting, type ShardUser } from './shard-user.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

const ttlMs = 1_500
/** The share of the TTL for which a lease certainly lives, since the nodes' clocks may run fast. */
const sureShare = 0.95
const leaseEnded = ['lease-not-found']

/** A workload that puts keys in several shards on one lease. They must stay while it lives, and go with it. */
export class Tenants {
  readonly counts = { leasesHeld: 0, leasesRevoked: 0 }

  async once(user: ShardUser): Promise<void> {
    const { store, random, world } = user
    const untilMs = user.nowMs() + ttlMs * sureShare
    const grant = await attempt(user, () => store.grantLease({ ttlMs }))
    if (grant === undefined) return
    const { lease } = grant
    // Some puts are late on purpose, to check that no key is attached to a lease that is ending.
    if (random.chance(0.2)) await pause(world, ttlMs * random.between(0.9, 1.2))
    const then = leased
      .slice(random.integer(0, 2))
      .map((key) => putting(`${key}${lease}`, `on ${lease}`, lease))
    user.mayBeStruck()
    if ((await attempt(user, () => store.txn({ then }), leaseEnded)) === undefined) return
    await pause(world, random.between(0, ttlMs / 2))
    const keyCount = await this.#keysOn(user, lease)
    if (keyCount !== undefined && user.nowMs() < untilMs) {
      this.counts.leasesHeld++
      if (keyCount !== then.length)
        user.observations.violated(
          'lease-never-early',
          `lease ${lease} lives, with ${keyCount} of its ${then.length} keys`,
        )
    }
    if (random.chance(0.5) || (await attempt(user, () => store.revokeLease(lease), leaseEnded)) === undefined)
      return
    this.counts.leasesRevoked++
    const left = (await this.#keysOn(user, lease)) ?? 0
    if (left > 0)
      user.observations.violated('lease-ends', `lease ${lease} was revoked, and ${left} of its keys are left`)
  }

  async #keysOn(user: ShardUser, lease: number): Promise<number | undefined> {
    const reply = await attempt(user, () => user.store.range(rangeOf('l')))
    return reply?.kvs.filter((kv) => kv.lease === lease).length
  }
}
