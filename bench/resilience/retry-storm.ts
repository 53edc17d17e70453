import { pause } from '../../src/core/contracts/waiting.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { withinScope } from '../../src/core/block/call-scope.ts'
import { Policy } from '../../src/blocks/resilience/policy.ts'
import type { PolicyRules } from '../../src/blocks/resilience/policy-rules.ts'
import { Simulation } from '../../src/testing/world/simulation.ts'

export interface StormRules {
  /** Of each layer of callers. */
  readonly policy: PolicyRules
  /** Each layer tells the next how much time is left, and that it may make so many retries, as headers do. Absent: nothing is carried. */
  readonly innerRetries?: number
}

export interface StormResult {
  /** Shares of the users' requests that succeeded. */
  readonly succeededBefore: number
  readonly succeededDuring: number
  readonly succeededAfter: number
  /** Calls to the dependency for each request of a user, while it was slow. */
  readonly callsPerRequest: number
  /** From the end of the cause until 99 % succeed in each later second; `undefined`: not before the end. */
  readonly recoveryMs: number | undefined
}

export const storm = {
  requestsPerSecond: 200,
  /** Calls per second that the dependency can do: well, and while the cause lasts. */
  capacity: 300,
  capacityLow: 150,
  maxWaiting: 600,
  instances: 2,
  userDeadlineMs: 3_000,
  beforeMs: 10_000,
  causeMs: 10_000,
  afterMs: 30_000,
} as const

/** Does what it was asked in the order of asking, also when nobody waits for it any more. */
class Dependency {
  capacity: number = storm.capacity
  calls = 0
  readonly #world: World
  readonly #waiting: (() => void)[] = []

  constructor(world: World) {
    this.#world = world
    void this.#work()
  }

  ask(): Promise<void> {
    this.calls += 1
    if (this.#waiting.length >= storm.maxWaiting) return Promise.reject(new Error('too many connections'))
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  async #work(): Promise<void> {
    const stepMs = 100
    for (;;) {
      await pause(this.#world, stepMs)
      for (const answer of this.#waiting.splice(0, (this.capacity * stepMs) / 1_000)) answer()
    }
  }
}

/** Users ask services that ask services that ask a dependency, which does half of its work for a while. In virtual time, with the real policies. */
export async function runStorm(rules: StormRules, seed = 1): Promise<StormResult> {
  const simulation = new Simulation({ seed })
  let result: StormResult | undefined
  simulation.process('all', async (world) => {
    result = await play(world, rules)
  })
  await simulation.runUntil(() => result !== undefined)
  return result as unknown as StormResult
}

async function play(world: World, rules: StormRules): Promise<StormResult> {
  const dependency = new Dependency(world)
  const ask = callers(world, dependency, rules)
  const { requestsPerSecond, beforeMs, causeMs, afterMs } = storm
  const seconds = (beforeMs + causeMs + afterMs) / 1_000
  const succeeded = Array.from({ length: seconds }, () => 0)
  let callsInCause = 0
  for (let second = 0; second < seconds; second++) {
    if (second === beforeMs / 1_000) dependency.capacity = storm.capacityLow
    if (second === (beforeMs + causeMs) / 1_000) dependency.capacity = storm.capacity
    const before = dependency.calls
    for (let i = 0; i < requestsPerSecond; i++) {
      void ask().then((isDone) => {
        if (isDone) (succeeded[second] as number) += 1
      })
      await pause(world, 1_000 / requestsPerSecond)
    }
    if (dependency.capacity === storm.capacityLow) callsInCause += dependency.calls - before
  }
  await pause(world, storm.userDeadlineMs)
  const [causeAt, endAt] = [beforeMs / 1_000, (beforeMs + causeMs) / 1_000]
  const share = (from: number, to: number): number =>
    succeeded.slice(from, to).reduce((sum, each) => sum + each, 0) / ((to - from) * requestsPerSecond)
  const lastBad = succeeded.findLastIndex((each) => each < 0.99 * requestsPerSecond)
  return {
    succeededBefore: share(0, causeAt),
    succeededDuring: share(causeAt, endAt),
    succeededAfter: share(endAt, seconds),
    callsPerRequest: callsInCause / (causeMs / 1_000) / requestsPerSecond,
    recoveryMs: lastBad === seconds - 1 ? undefined : Math.max(0, lastBad + 1 - endAt) * 1_000,
  }
}

/** A request of a user; true when it was answered in time. Each layer has some instances, with a policy each. */
function callers(world: World, dependency: Dependency, rules: StormRules): () => Promise<boolean> {
  const { policy, innerRetries: retriesLeft } = rules
  const { clock, random } = world
  const layers = ['outer', 'middle', 'inner'].map((name) => {
    const own = { outer: { deadline: storm.userDeadlineMs }, inner: { timeout: '500ms' } }[name]
    return Array.from({ length: storm.instances }, () => new Policy(world, name, { ...own, ...policy }))
  })
  const through = (layer: number): Promise<void> => {
    const instance = layers[layer]?.[random.integer(0, storm.instances - 1)]
    if (instance === undefined) return dependency.ask()
    return instance.run(({ leftMs }) => {
      const next = (): Promise<void> => through(layer + 1)
      if (retriesLeft === undefined) return next()
      return withinScope({ deadlineMs: clock.monotonicMs() + leftMs, retriesLeft }, next)
    })
  }
  return () =>
    through(0).then(
      () => true,
      () => false,
    )
}
