import type { AtomicValue } from '../atomic-value.ts'
import { Atomics } from '../atomics.ts'
import { Counters } from '../counters.ts'
import { Latches } from '../latches.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { Tally } from '../../../testing/recipe-simulation/tally.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const counterName = 'count'
const valueOf = (user: User): AtomicValue<number> => new Atomics(user).value<number>('value')
const parties = 5

/**
 * Simulated users add to one counter, compare-and-set one atomic value, and count down latches with retries. Every
 * acknowledged change must be in the sum exactly once, and no change that certainly failed.
 */
export class CounterWorkload extends Workload {
  readonly leavesNothingUnder: readonly string[] = []
  override readonly takeOverMs = 5_000
  readonly #additions = new Tally()
  readonly #changes = new Tally()
  readonly counts = { latchesOpened: 0 }
  readonly #last = { count: 0n, value: 0 }

  /** Reads the final values for `judge`. Counters have no holder, so there is nothing to take over. */
  async take(user: User): Promise<void> {
    const counters = new Counters(user)
    const value = valueOf(user)
    this.#last.count = await user.insisted(() => counters.get(counterName))
    this.#last.value = (await user.insisted(() => value.get())) ?? 0
  }

  async use(user: User): Promise<void> {
    const counters = new Counters(user)
    const latches = new Latches(user)
    const value = valueOf(user)
    for (let round = 1; !user.isStopping(); round++) {
      const burst = user.random.pick([1, 1, 4])
      await Promise.all(Array.from({ length: burst }, () => this.#add(user, counters)))
      await Promise.all(Array.from({ length: burst }, () => this.#change(user, value)))
      if (user.random.chance(0.2)) await this.#openLatch(user, latches, round)
      this.rounds++
      await user.pause(400)
      await user.rest()
    }
  }

  override judge(): InvariantViolation | undefined {
    return (
      this.#additions.judge(counterName, this.#last.count) ??
      this.#changes.judge('value', BigInt(this.#last.value))
    )
  }

  override reached(): Readonly<Record<string, number>> {
    return {
      ...this.counts,
      additions: this.#additions.sureCount,
      unknownAdditions: this.#additions.unknownCount,
      changes: this.#changes.sureCount,
      unknownChanges: this.#changes.unknownCount,
    }
  }

  async #add(user: User, counters: Counters): Promise<void> {
    const delta = BigInt(user.random.integer(1, 9))
    const add = (): Promise<unknown> => counters.add(counterName, delta)
    await user.tried(() => this.#additions.add(delta, add), ['conflict'])
  }

  /** Adds one to the value, by a random one of `update`, `compareAndSet` and `setIfRevision`. */
  async #change(user: User, value: AtomicValue<number>): Promise<void> {
    const call = user.random.pick([
      () => value.update((current = 0) => current + 1),
      async () => {
        const current = await value.get()
        return await value.compareAndSet(current, (current ?? 0) + 1)
      },
      async () => {
        const state = await value.state()
        return await value.setIfRevision(state?.revision ?? 0, (state?.value ?? 0) + 1)
      },
    ])
    await user.tried(() => this.#changes.add(1n, call), ['conflict'])
  }

  async #openLatch(user: User, latches: Latches, round: number): Promise<void> {
    const name = `${user.name}-${round}`
    const create = () => latches.create(name, parties, { keepFor: '20s' })
    if (!(await user.succeeded(create, ['lease-not-found']))) return
    for (let i = 1; i <= parties && !user.isStopping(); i++) {
      // A repeated call by the same party must count once.
      for (let calls = user.random.integer(1, 2); calls > 0; calls--)
        await user.tried(() => latches.countDown(name, { party: `party${i}` }), ['not-found', 'conflict'])
      const state = await user.tried(() => latches.state(name), ['not-found'])
      if (state === undefined) return
      if (state.count < parties - i)
        user.violated('counted-once', `${name} was counted down ${i} times, and has ${state.count} left`)
      if (state.count === 0) this.counts.latchesOpened++
    }
  }
}
