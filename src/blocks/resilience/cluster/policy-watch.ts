import type { World } from '../../../core/contracts/world.ts'
import type { LimitRules } from '../rate-limit.ts'
import type { Policy } from '../policy.ts'
import type { Refuser } from '../policy-call.ts'
import type { PolicyStatus } from './policy-report.ts'
import type { BreakerChange } from './shared-breaker.ts'

/** Adds times to a policy's status report: when its breaker last changed, and since when it rejects calls. */
export class PolicyWatch {
  readonly #world: Pick<World, 'clock'>
  readonly #policy: Policy
  #change: PolicyStatus['change']
  #refused: Readonly<Partial<Record<Refuser, number>>> = {}
  #refusing: PolicyStatus['refusing'] = []

  constructor(world: Pick<World, 'clock'>, policy: Policy) {
    this.#world = world
    this.#policy = policy
  }

  changed(change: BreakerChange): void {
    this.#change = { ...change, atMs: this.#world.clock.wallMs() }
  }

  /** Returns the policy's status. A rule counts as rejecting if it has rejected calls since the last status. */
  status(limit: LimitRules | undefined): PolicyStatus {
    const { view } = this.#policy
    const nowMs = this.#world.clock.wallMs()
    const before = this.#refusing
    this.#refusing = (Object.keys(view.refused) as Refuser[])
      .filter((by) => view.refused[by] > (this.#refused[by] ?? 0))
      .map((by) => before.find((each) => each.by === by) ?? { by, sinceMs: nowMs })
    this.#refused = view.refused
    const rate = limit && { calls: limit.calls, every: limit.every ?? '1s', isShared: limit.shared === true }
    return { ...view, change: this.#change, refusing: this.#refusing, limit: rate }
  }
}
