import { bytesFromText } from '../../../core/base/bytes.ts'
import { fencedTxn } from '../../../core/block/fencing.ts'
import { LockService } from '../lock.ts'
import { lockQueueRange } from '../lock-entry.ts'
import type { Lock } from '../lock-types.ts'
import { checkFirstInLine } from '../../../testing/invariants/first-in-line.ts'
import { checkFencedWrites, guardedKey } from '../../../testing/invariants/lock-exclusive.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { lossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

/** The simulation's workload for locks. Users acquire, extend and re-enter them, and write even after losing them. */
export class LockWorkload extends Workload<Lock> {
  readonly leavesNothingUnder = ['/althing/locks/']
  readonly counts = { extended: 0, reentered: 0, staleRefused: 0, gaveUpWaiting: 0, waited: 0 }

  /** For the takeover test: acquires a lock, which the next user gets only after this one is killed. */
  async take(user: User): Promise<void> {
    const service = new LockService(user.parts)
    const wait = { ttl: user.ttlMs, waitTimeout: '1m' } as const
    this.#acquired(user, await user.insisted(() => service.acquire('lock1', wait)))
  }

  async use(user: User): Promise<void> {
    await user.repeatWith(new LockService(user.parts), (service) => this.#holdOnce(user, service))
  }

  /** Checks that every user who believes it holds a lock is first in that lock's queue. */
  override look(): void {
    for (const [lock, user] of this.present) {
      if (lock.isHeld) this.#mustBeFirst(user, lock)
      else this.present.delete(lock)
    }
  }

  override judge(): InvariantViolation | undefined {
    const guarded = new Map(this.namesOf('lock').map((name) => [guardedKey(name), name]))
    return checkFencedWrites(guarded, this.stage.log)
  }

  async #holdOnce(user: User, service: LockService): Promise<void> {
    const { random } = user
    const name = random.pick(this.namesOf('lock'))
    const owner = random.chance(0.3) ? { owner: user.name } : {}
    const ttl = random.pick([1, 2]) * user.ttlMs
    const lock = await this.#take(user, service, name, { ttl, ...owner })
    if (lock === undefined) return
    this.#acquired(user, lock)
    const inner =
      'owner' in owner && random.chance(0.5) ? await this.#reenter(user, service, lock) : undefined
    let writes = 0
    await user.useWhile(
      () => lock.isHeld,
      async () => {
        await user.tried(() => lock.txn({ then: [putOf(lock, `${user.name}-${++writes}`)] }), lossCodes)
        if (random.chance(0.1)) await this.#extend(user, lock)
      },
    )
    if (!lock.isHeld || random.chance(0.3)) await this.#writeLate(user, lock)
    user.observations.look()
    for (const each of inner === undefined ? [lock] : [inner, lock]) {
      // If the release fails, the lease's expiry frees the lock.
      await user.succeeded(() => each.release(), lossCodes)
    }
    this.rounds++
  }

  async #take(
    user: User,
    service: LockService,
    name: string,
    options: { readonly ttl: number; readonly owner?: string },
  ): Promise<Lock | undefined> {
    const { random } = user
    if (random.chance(0.15))
      return (await user.tried(() => service.tryAcquire(name, options), lossCodes)) ?? undefined
    const waitTimeout = random.pick([500, 2_000, 6_000])
    const signal = random.chance(0.1) ? { signal: this.#randomDeadline(user) } : {}
    const startedMs = user.nowMs()
    const acquire = () => service.acquire(name, { ...options, waitTimeout, ...signal })
    const lock = await user.tried(acquire, lossCodes)
    if (lock === undefined) this.counts.gaveUpWaiting++
    else if (user.nowMs() - startedMs > 100) this.counts.waited++
    return lock
  }

  #randomDeadline({ world, random }: User): AbortSignal {
    const controller = new AbortController()
    world.timers.after(random.integer(1, 1_500), () => controller.abort())
    return controller.signal
  }

  #acquired(user: User, lock: Lock): void {
    user.observations.acquired(user, lock)
    this.present.set(lock, user.name)
    if (lock.isHeld) this.#mustBeFirst(user.name, lock)
  }

  #mustBeFirst(user: string, { name, fence }: Lock): void {
    this.stage.observations.report(checkFirstInLine(user, fence, lockQueueRange(name), this.stage.log.model))
  }

  async #reenter(user: User, service: LockService, lock: Lock): Promise<Lock | undefined> {
    const options = { owner: user.name, waitTimeout: 500 }
    const inner = await user.tried(() => service.acquire(lock.name, options), lossCodes)
    if (inner !== undefined && inner.token === lock.token) this.counts.reentered++
    else if (inner !== undefined) this.#acquired(user, inner)
    return inner
  }

  async #extend(user: User, lock: Lock): Promise<void> {
    const ttl = user.random.pick([1, 2]) * user.ttlMs
    if (await user.succeeded(() => lock.extend(ttl), lossCodes)) this.counts.extended++
  }

  /** Writes like an application that has not noticed its loss, so that only the store can refuse the write. */
  async #writeLate(user: User, lock: Lock): Promise<void> {
    const isStale = !lock.isHeld
    const then = [putOf(lock, `${user.name}-late`)]
    const isWritten = await user.succeeded(() => fencedTxn(user.store, lock.fence, { then }), lossCodes)
    if (isStale && !isWritten) this.counts.staleRefused++
  }
}

function putOf(lock: Lock, what: string): { op: 'put'; key: string; value: Uint8Array } {
  return { op: 'put', key: guardedKey(lock.name), value: bytesFromText(`${lock.token}:${what}`) }
}
