import { errorText } from '../../core/base/error-text.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LimitSource } from './call-limit.ts'
import type { LimitDisputes } from './cluster/limit-disputes.ts'
import { type LimitStatus, limitStatus } from './cluster/policy-report.ts'
import { changedRules, ordersFor, resetsIn, type Values } from './operator-orders.ts'
import { type CreateSharedLimit, type LimitRules, parseLimit, type PolicyLimit } from './rate-limit.ts'

interface ManagedLimitParts {
  readonly world: Pick<World, 'clock' | 'logger'>
  readonly name: string
  readonly inCode: LimitRules
  readonly share: CreateSharedLimit
  readonly disputes?: LimitDisputes
  /** Returns the operators' overrides. It returns the same object until they change, or a dispute does. */
  orders(): Values
}

// A standalone rate limiter's current rules: those in the code, slowed down if another process states a lower rate
// (`disputes`), and then overridden by operators. It checks for changes on use, so it needs no closing.
export class ManagedLimit implements LimitSource {
  refused = 0
  readonly #parts: ManagedLimitParts
  #rules: LimitRules
  #limit: PolicyLimit
  #bucketSuffix = ''
  #applied: Values | undefined
  #resetAtMs: number

  constructor(parts: ManagedLimitParts) {
    this.#parts = parts
    this.#rules = parts.inCode
    this.#limit = parseLimit(parts.inCode, parts.share)
    this.#resetAtMs = parts.world.clock.wallMs()
  }

  get current(): PolicyLimit {
    this.#applyChanges()
    return this.#limit
  }

  get status(): LimitStatus {
    this.#applyChanges()
    const { name, inCode } = this.#parts
    return { ...limitStatus(this.#rules, inCode), name, kind: 'limiter', refused: this.refused }
  }

  #applyChanges(): void {
    const values = this.#parts.orders()
    if (values === this.#applied) return
    this.#applied = values
    const { world, name, inCode, share, disputes } = this.#parts
    for (const reset of resetsIn(values).filter(({ atMs }) => atMs > this.#resetAtMs)) {
      if (reset.name === name) this.#limit.forget(reset.key)
      this.#resetAtMs = reset.atMs
    }
    const stated = disputes?.rulesOf(name, inCode) ?? inCode
    const suffix = disputes?.bucketSuffixOf(name, inCode) ?? ''
    const { limit: rules = stated } = changedRules({ limit: stated }, ordersFor(name, values, 0).changes)
    if (JSON.stringify(rules) === JSON.stringify(this.#rules) && suffix === this.#bucketSuffix) return
    try {
      this.#limit = parseLimit(rules, (checked, key) => share(checked, key, suffix))
      this.#bucketSuffix = suffix
      this.#rules = rules
    } catch (error) {
      const fields = { limit: name, problem: errorText(error) }
      world.logger.log('error', 'the new rules of a rate limit are invalid; keeping the old ones', fields)
    }
  }
}
