import { bytesFromText } from '../../../core/base/bytes.ts'
import { fencedTxn } from '../../../core/block/fencing.ts'
import { LockService } from '../lock.ts'
import { lockQueueRange } from '../lock-entry.ts'
import type { Lock } from '../lock-types.ts'
import { checkFirstInLine } from '../../../testing/invariants/first-in-line.ts'
import { checkFencedWrites, guardedKey } from '../../../testing/invariants/lock-exclusive.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import {
  partsOf,
  insisted,
  repeatedly,
  succeeded,
  tried,
  type User,
  useWhile,
} from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

/** The error codes for a place or a lock that was lost, which faults may cause at any time. */
const lossCodes = ['lost', 'lease-not-found', 'stale-token']

/** The simulation's workload for locks. Users acquire, extend and re-enter them, and write even after losing them. */
class LockWorkload extends Workload<Lock> {
  readonly leavesNothingUnder = ['/althing/locks/']
  readonly counts = { extended: 0, reentered: 0, staleRefused: 0, gaveUpWaiting: 0, waited: 0 }

  /** For the takeover test: acquires a lock, which the next user gets only after this one is killed. */
  async take(user: User): Promise<void> {
    const service = new LockService(partsOf(user))
    const wait = { ttl: user.configuration.ttlMs, waitTimeout: '1m' } as const
    this.#acquired(user, await insisted(user, () => service.acquire('lock1', wait)))
  }

  async use(user: User): Promise<void> {
    await repeatedly(user, new LockService(partsOf(user)), (service) => this.#holdOnce(user, service))
  }

  /** Checks that every user who believes it holds a lock is first in that lock's queue. */
  override look(): void {
    for (const [lock, user] of this.present) {
      if (lock.isHeld) this.#mustBeFirst(user, lock)
      else this.present.delete(lock)
    }
  }

  override judge(): InvariantViolation | undefined {
    const { configuration, log } = this.stage
    const names = Array.from({ length: configuration.things }, (_, i) => `lock${i + 1}`)
    const guarded = new Map(names.map((name) => [guardedKey(name), name]))
    return checkFencedWrites(guarded, log)
  }

  async #holdOnce(user: User, service: LockService): Promise<void> {
    const { random, configuration } = user
    const name = `lock${random.integer(1, configuration.things)}`
    const owner = random.chance(0.3) ? { owner: user.name } : {}
    const ttl = random.pick([1, 2]) * configuration.ttlMs
    const lock = await this.#take(user, service, name, { ttl, ...owner })
    if (lock === undefined) return
    this.#acquired(user, lock)
    const inner =
      'owner' in owner && random.chance(0.5) ? await this.#reenter(user, service, lock) : undefined
    let writes = 0
    await useWhile(
      user,
      () => lock.isHeld,
      async () => {
        await this.#write(user, lock, `${user.name}-${++writes}`)
        if (random.chance(0.1)) await this.#extend(user, lock)
      },
    )
    if (!lock.isHeld || random.chance(0.3)) await this.#writeLate(user, lock)
    user.observations.look()
    for (const each of inner === undefined ? [lock] : [inner, lock]) {
      // If the release fails, the lease's expiry frees the lock.
      await succeeded(user, () => each.release(), lossCodes)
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
      return (await tried(user, () => service.tryAcquire(name, options), lossCodes)) ?? undefined
    const waitTimeout = random.pick([500, 2_000, 6_000])
    const signal = random.chance(0.1) ? { signal: this.#randomDeadline(user) } : {}
    const startedMs = user.nowMs()
    const lock = await tried(
      user,
      () => service.acquire(name, { ...options, waitTimeout, ...signal }),
      lossCodes,
    )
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
    const violation = checkFirstInLine(user, fence, lockQueueRange(name), this.stage.log.model)
    if (violation !== undefined) this.stage.observations.report(violation)
  }

  async #reenter(user: User, service: LockService, lock: Lock): Promise<Lock | undefined> {
    const inner = await tried(
      user,
      () => service.acquire(lock.name, { owner: user.name, waitTimeout: 500 }),
      lossCodes,
    )
    if (inner !== undefined && inner.token === lock.token) this.counts.reentered++
    else if (inner !== undefined) this.#acquired(user, inner)
    return inner
  }

  async #extend(user: User, lock: Lock): Promise<void> {
    const { random, configuration } = user
    const ttl = random.pick([1, 2]) * configuration.ttlMs
    if (await succeeded(user, () => lock.extend(ttl), lossCodes)) this.counts.extended++
  }

  async #write(user: User, lock: Lock, what: string): Promise<void> {
    await tried(user, () => lock.txn({ then: [putOf(lock, what)] }), lossCodes)
  }

  /** Writes like an application that has not noticed its loss, so that only the store can refuse the write. */
  async #writeLate(user: User, lock: Lock): Promise<void> {
    const isStale = !lock.isHeld
    const then = [putOf(lock, `${user.name}-late`)]
    const isWritten = await succeeded(user, () => fencedTxn(user.store, lock.fence, { then }), lossCodes)
    if (isStale && !isWritten) this.counts.staleRefused++
  }
}

function putOf(lock: Lock, what: string): { op: 'put'; key: string; value: Uint8Array } {
  return { op: 'put', key: guardedKey(lock.name), value: bytesFromText(`${lock.token}:${what}`) }
}

export const createWorkload: CreateWorkload = (stage) => new LockWorkload(stage)
