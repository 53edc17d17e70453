import type { Duration } from '../../core/base/duration.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { type Bulkhead, type BulkheadRules, parseBulkhead } from './bulkhead.ts'
import { type BreakerRules, type CircuitBreaker, parseBreaker } from './circuit-breaker.ts'
import { type CreateSharedLimit, type LimitRules, parseLimit, type PolicyLimit } from './rate-limit.ts'
import { parseRetry, type RetryPlan, type RetryRules } from './retry-plan.ts'

/**
 * How calls to one dependency are protected. Plain data. What is absent is off. From the outside in:
 *
 *     deadline ( retry ( breaker ( limit ( bulkhead ( timeout and hedge ( the call ) ) ) ) ) )
 */
export interface PolicyRules {
  /** For the whole call: attempts, pauses and waits. */
  readonly deadline?: Duration
  /** For each attempt. */
  readonly timeout?: Duration
  readonly retry?: RetryRules
  readonly breaker?: BreakerRules
  readonly limit?: LimitRules
  readonly bulkhead?: BulkheadRules
  /** An attempt that takes longer gets company: a second one begins, and the first answer counts. Only for calls that may be made twice. */
  readonly hedge?: Duration
  /** From this level of degradation on, 1..9, the calls are not made. Default: always made. */
  readonly offFrom?: number
}

/** The rules as objects that decide. */
export interface Deciders {
  readonly deadlineMs: number
  readonly timeoutMs: number
  readonly hedgeMs: number
  readonly offFrom: number
  readonly retry: RetryPlan | undefined
  readonly breaker: CircuitBreaker | undefined
  readonly limit: PolicyLimit | undefined
  readonly bulkhead: Bulkhead | undefined
  /** It matters how long calls take. Reading the clock costs more than all else in a call that succeeds. */
  isTimed: boolean
  /** Nothing but the work itself ends an attempt. */
  readonly isPlain: boolean
}

const ruleNames: ReadonlySet<string> = new Set<keyof PolicyRules>([
  'deadline',
  'timeout',
  'retry',
  'breaker',
  'limit',
  'bulkhead',
  'hedge',
  'offFrom',
])

/** What rules with `shared` need: policies of a service have it. */
export interface Sharing {
  readonly limit: CreateSharedLimit
  /** The breaker that this policy has from now on. */
  breaker(breaker: CircuitBreaker | undefined, rules: BreakerRules | undefined): void
}

export interface RulesContext {
  readonly world: Pick<World, 'clock' | 'random'>
  readonly sharing?: Sharing | undefined
  /** What a decider knows is kept where its rules are the same. */
  readonly before?: { readonly rules: PolicyRules; readonly deciders: Deciders }
}

/** Throws `invalid-argument`. */
export function parseRules(rules: PolicyRules, { world, sharing, before }: RulesContext): Deciders {
  for (const name of Object.keys(rules))
    if (!ruleNames.has(name)) throw invalidArgument('rule', name, `one of ${[...ruleNames].join(', ')}`)
  const decider = <Name extends 'retry' | 'breaker' | 'limit' | 'bulkhead'>(
    name: Name,
    parse: (given: NonNullable<PolicyRules[Name]>) => Deciders[Name],
  ): Deciders[Name] => {
    const given = rules[name]
    if (given === undefined) return undefined
    if (typeof given !== 'object' || given === null) throw invalidArgument(name, given, 'an object')
    const isSame = JSON.stringify(before?.rules[name]) === JSON.stringify(given)
    return isSame ? before?.deciders[name] : parse(given)
  }
  const { breaker, bulkhead, offFrom } = rules
  if (breaker?.shared === true && sharing === undefined)
    throw invalidArgument('breaker.shared', true, 'left out: only policies of `althing.resilience` share')
  const deciders = {
    deadlineMs: milliseconds('deadline', rules.deadline),
    timeoutMs: milliseconds('timeout', rules.timeout),
    hedgeMs: milliseconds('hedge', rules.hedge),
    offFrom: offFrom === undefined ? Number.POSITIVE_INFINITY : wholeNumber('offFrom', offFrom, 1, 9),
    retry: decider('retry', (given) => parseRetry(given, world.clock.monotonicMs())),
    breaker: decider('breaker', (given) => parseBreaker(given, world.random)),
    limit: decider('limit', (given) => parseLimit(given, sharing?.limit)),
    bulkhead: decider('bulkhead', parseBulkhead),
    isPlain: rules.timeout === undefined && rules.hedge === undefined,
    isTimed: breaker?.slowerThan !== undefined || bulkhead?.calls === 'adaptive',
  }
  if (before === undefined || before.deciders.breaker !== deciders.breaker)
    sharing?.breaker(deciders.breaker, breaker)
  return deciders
}

function milliseconds(field: string, duration: Duration | undefined): number {
  return duration === undefined ? Number.POSITIVE_INFINITY : durationArgument(field, duration, 1)
}
