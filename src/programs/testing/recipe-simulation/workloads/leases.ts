import { bytesFromText } from '../../../../core/base/bytes.ts'
import type { KeptLease } from '../../../../core/leases/kept-lease.ts'
import { heldWhile } from '../../../../testing/recipe-simulation/recipe-observations.ts'
import { leaseLossCodes, type User } from '../../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../../testing/recipe-simulation/workload.ts'

const prefix = 'leases/'
/** The key of the takeover test. It disappears when its holder is killed. */
const mortalKey = `${prefix}mortal`

/** Users keep leases with keys on them, and release them or crash. A lease that looks valid must be in the store. */
export class LeaseWorkload extends Workload<KeptLease> {
  readonly leavesNothingUnder = [prefix]
  readonly counts = { kept: 0, revokedByOthers: 0 }
  /** The leases that somebody other than their holder has revoked. */
  readonly #revoked = new Set<number>()

  async take(user: User): Promise<void> {
    const lease = await user.insisted(() => user.keeper.keep(user.ttlMs))
    await user.insisted(() => putOn(user, lease, mortalKey))
  }

  override async takeOver(user: User): Promise<void> {
    while ((await user.insisted(() => user.store.range({ key: mortalKey }))).kvs.length > 0)
      await user.pause(20)
  }

  use(user: User): Promise<void> {
    return user.repeat(() => this.#keepSome(user))
  }

  async #keepSome(user: User): Promise<void> {
    const { random, keeper } = user
    const count = random.pick([1, 1, 3, 20])
    const keep = () => keeper.keep(user.ttlMs * random.pick([1, 1, 3]))
    const keepOne = (i: number) =>
      user.tried(keep, ['timeout']).then((lease) => lease && this.#hold(user, lease, i))
    const kept = await Promise.all(Array.from({ length: count }, (_, i) => keepOne(i)))
    const leases = kept.filter((lease) => lease !== undefined)
    await user.useWhile(() => leases.some((lease) => lease.isValid))
    const victim = leases[0]
    if (victim !== undefined && random.chance(0.1)) {
      // An operator may revoke a lease. The keeper learns of that at its next renewal.
      this.#revoked.add(victim.id)
      if (await user.succeeded(() => user.store.revokeLease(victim.id), leaseLossCodes))
        this.counts.revokedByOthers++
    }
    await Promise.all(leases.map((lease) => user.succeeded(() => lease.release(), leaseLossCodes)))
    this.rounds++
  }

  async #hold(user: User, lease: KeptLease, number: number): Promise<KeptLease> {
    this.counts.kept++
    const isHeld = () => lease.isValid
    const right = { name: `lease ${lease.id}`, token: lease.id, lost: lease.lost }
    user.observations.shared(user, heldWhile(isHeld, right))
    this.present.set(lease, user.name)
    await user.succeeded(() => putOn(user, lease, `${prefix}${user.name}/${number}`), leaseLossCodes)
    return lease
  }

  override look(): void {
    const inStore = new Set(this.stage.log.model.leases().map(({ lease }) => lease))
    for (const [lease, user] of this.present) {
      if (!lease.isValid || this.#revoked.has(lease.id)) this.present.delete(lease)
      else if (!inStore.has(lease.id))
        this.stage.observations.violated(
          'held-is-in-store',
          `${user} believes that it holds lease ${lease.id}, which no longer exists in the store`,
        )
    }
  }
}

function putOn({ store }: User, lease: KeptLease, key: string): Promise<unknown> {
  return store.txn({ then: [{ op: 'put', key, value: bytesFromText('kept'), lease: lease.id }] })
}
