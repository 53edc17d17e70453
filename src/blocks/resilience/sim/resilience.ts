import { prefixRange } from '../../../core/base/bytes.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Policy } from '../policy.ts'
import { ResilienceService } from '../resilience-service.ts'
import { BreakerKeys, isOpenIn } from '../cluster/breaker-agreement.ts'
import { chunkLifeShare } from '../cluster/shared-limit.ts'
import { checkLimitOvershoot } from './limit-overshoot.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { partsOf, insisted, repeatedly, type User } from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

const policyName = 'orders'
const limit = { calls: 20, every: '1s', shared: true, aloneShare: 0 } as const
const breaker = { failures: 3, openFor: '500ms', maxOpenFor: '2s', shared: true } as const
const callerTtlMs = 10_000
/** The fraction by which two simulated clocks may drift apart. */
const drift = 0.1

/** Simulates calls through a shared breaker and limit, to a dependency that fails for all users or for just one. */
class ResilienceWorkload extends Workload {
  readonly leavesNothingUnder = ['/althing/resilience/']
  readonly counts = { refused: 0, failed: 0, opened: 0, closed: 0 }
  readonly #passedMs = new Map<string, number[]>()
  /** Whether the dependency has outages for everybody. Otherwise only the first user's calls fail. */
  readonly #hasOutages = this.stage.configuration.seed % 2 === 1
  #isOpen = false

  /** Calls the dependency until this user is registered as a caller. */
  async take(user: User): Promise<void> {
    const policy = new ResilienceService(partsOf(user)).policy('succession', { breaker })
    while ((await callersOf(user)) === 0) {
      await policy.run(() => true)
      await pause(user.world, 100)
    }
  }

  /** Waits until the crashed user no longer counts as a caller. */
  override async takeOver(user: User): Promise<void> {
    while ((await callersOf(user)) > 0) await pause(user.world, 100)
  }

  override get takeOverMs(): number {
    return callerTtlMs + 1_000
  }

  async use(user: User): Promise<void> {
    const resilience = new ResilienceService({ ...partsOf(user), program: user.name })
    const policy = resilience.policy(policyName, { breaker, limit })
    await repeatedly(user, resilience, async () => {
      for (let calls = user.random.integer(1, 30); calls > 0 && !user.isStopping(); calls--) {
        await this.#call(user, policy)
        await pause(user.world, user.random.exponential(20))
      }
    })
  }

  override look(): void {
    const keys = new BreakerKeys(policyName)
    const { kvs } = this.stage.log.model.range({ key: keys.decision })
    const isOpen = isOpenIn(kvs[0])
    if (isOpen === this.#isOpen) return
    this.#isOpen = isOpen
    this.counts[isOpen ? 'opened' : 'closed']++
    if (isOpen && !this.#hasOutages)
      this.stage.observations.violated(
        'breaker-quorum',
        'failures at a single instance opened the shared circuit breaker for all instances',
      )
  }

  override judge(): InvariantViolation | undefined {
    const bounds = { calls: limit.calls, everyMs: 1_000, overshootMs: chunkLifeShare * 1_000, drift }
    for (const [key, times] of this.#passedMs) {
      const violation = checkLimitOvershoot(key, times, bounds)
      if (violation !== undefined) return violation
    }
    return undefined
  }

  async #call(user: User, policy: Policy): Promise<void> {
    const key = `customer${user.random.integer(1, user.configuration.things)}`
    const passed = this.#passedMs.get(key) ?? []
    this.#passedMs.set(key, passed)
    const work = (): true => {
      const nowMs = user.nowMs()
      passed.push(nowMs)
      if (!this.#isFailing(user, nowMs)) return true
      this.counts.failed++
      throw new Error('simulated outage of a dependency')
    }
    const isDone = await policy.run(work, { key }).catch(() => false)
    if (isDone) this.rounds++
    else this.counts.refused++
  }

  #isFailing({ name }: User, nowMs: number): boolean {
    if (nowMs > this.stage.configuration.seconds * 1_000) return false
    return this.#hasOutages ? nowMs % 6_000 > 3_000 : name.startsWith('user1.') && nowMs > 2_000
  }
}

async function callersOf(user: User): Promise<number> {
  const { callers } = new BreakerKeys('succession')
  return (await insisted(user, () => user.store.range({ ...prefixRange(callers), countOnly: true }))).count
}

export const createWorkload: CreateWorkload = (stage) => new ResilienceWorkload(stage)
