import { bytesFromText } from '../../../../core/base/bytes.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { KeptLease } from '../../../../core/leases/kept-lease.ts'
import type { WatchedRight } from '../../../../testing/recipe-simulation/recipe-observations.ts'
import {
  insisted,
  rest,
  succeeded,
  tried,
  type User,
  useWhile,
} from '../../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../../testing/recipe-simulation/workload.ts'

const prefix = 'leases/'
/** The key of the takeover test. It disappears when its holder is killed. */
const mortalKey = `${prefix}mortal`
const losses = ['lease-not-found', 'lost']

/** Users keep leases with keys on them, and release them or crash. A lease that looks valid must be in the store. */
class LeaseWorkload extends Workload<KeptLease> {
  readonly leavesNothingUnder = [prefix]
  readonly counts = { kept: 0, revokedByOthers: 0 }
  /** The leases that somebody other than their holder has revoked. */
  readonly #revoked = new Set<number>()

  async take(user: User): Promise<void> {
    const lease = await insisted(user, () => user.keeper.keep(user.configuration.ttlMs))
    await insisted(user, () => putOn(user, lease, mortalKey))
  }

  override async takeOver(user: User): Promise<void> {
    while ((await insisted(user, () => user.store.range({ key: mortalKey }))).kvs.length > 0)
      await pause(user.world, 20)
  }

  async use(user: User): Promise<void> {
    while (!user.isStopping()) {
      await this.#keepSome(user)
      await rest(user)
    }
  }

  async #keepSome(user: User): Promise<void> {
    const { random, keeper, configuration } = user
    const count = random.pick([1, 1, 3, 20])
    const kept = await Promise.all(
      Array.from({ length: count }, (_, i) =>
        tried(user, () => keeper.keep(configuration.ttlMs * random.pick([1, 1, 3])), ['timeout']).then(
          (lease) => lease && this.#hold(user, lease, i),
        ),
      ),
    )
    const leases = kept.filter((lease) => lease !== undefined)
    await useWhile(user, () => leases.some((lease) => lease.isValid))
    const victim = leases[0]
    if (victim !== undefined && random.chance(0.1)) {
      // An operator may revoke a lease. The keeper learns of that at its next renewal.
      this.#revoked.add(victim.id)
      if (await succeeded(user, () => user.store.revokeLease(victim.id), losses))
        this.counts.revokedByOthers++
    }
    await Promise.all(leases.map((lease) => succeeded(user, () => lease.release(), losses)))
    this.rounds++
  }

  async #hold(user: User, lease: KeptLease, number: number): Promise<KeptLease> {
    this.counts.kept++
    const right: WatchedRight = {
      name: `lease ${lease.id}`,
      token: lease.id,
      lost: lease.lost,
      get isHeld() {
        return lease.isValid
      },
    }
    user.observations.shared(user, right)
    this.present.set(lease, user.name)
    await succeeded(user, () => putOn(user, lease, `${prefix}${user.name}/${number}`), losses)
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

export const createWorkload: CreateWorkload = (stage) => new LeaseWorkload(stage)
