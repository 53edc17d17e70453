import { NodeClock } from '../../world/clock.ts'
import { NodeRandom } from '../../world/random.ts'
import { NodeTimers } from '../../world/timers.ts'
import type { PolicyRules } from './policy-rules.ts'
import { Policy, type PolicyOptions } from './policy.ts'

export type { CallContext, Work } from './attempt.ts'
export type { Allowance, CallLimit, Reservation } from './call-limit.ts'
export { type CallScope, currentScope, withinScope } from '../../core/block/call-scope.ts'
export type { BreakerRules, BreakerState } from './circuit-breaker.ts'
export type { Budget } from './budgets/budget.ts'
export type {
  BudgetCall,
  BudgetCaller,
  BudgetCallOptions,
  BudgetRules,
  QuotaRules,
} from './budgets/budget-options.ts'
export type { BudgetUsage, KeyUsage } from './budgets/budget-usage.ts'
export type { BulkheadRules } from './bulkhead.ts'
export type { PolicyRules } from './policy-rules.ts'
export type { PolicyOptions, PolicyView, RunOptions } from './policy.ts'
export type { Refuser } from './policy-call.ts'
export { Policy }
export type { LimitRules } from './rate-limit.ts'
export {
  type BreakerEvent,
  breakersChannel,
  resilienceRequirements,
  ResilienceService,
  type ResilienceServiceOptions,
  type SharedPolicyOptions,
} from './resilience-service.ts'
export type { RetryRules } from './retry-plan.ts'
export type { CallService, ServiceClientOptions } from './calls/call-service.ts'
export type { ApiOperation, CallAnswer, CallInput, OpenApi, ServiceApi } from './calls/service-api.ts'
export type { CallOptions, InstanceContext, ServiceClient, ServiceRequest } from './calls/service-client.ts'

/**
 * Creates a local resilience policy that needs no store. It shares no state, and operators cannot change it.
 * @throws `invalid-argument` if a rule is invalid.
 *
 * @example
 * ```ts
 * import { createPolicy } from 'althing/resilience'
 *
 * const policy = createPolicy('rates', { timeout: '2s', retry: { attempts: 3 } })
 * const response = await policy.run(({ signal }) => fetch('https://example.com/rates', { signal }))
 * ```
 */
export function createPolicy(name: string, rules: PolicyRules = {}, options: PolicyOptions = {}): Policy {
  const clock = new NodeClock()
  const world = { clock, timers: new NodeTimers(clock, false), random: new NodeRandom() }
  return new Policy(world, name, rules, options)
}
