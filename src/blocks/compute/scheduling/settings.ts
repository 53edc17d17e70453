import { mapValues } from '../../../core/base/map-values.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { checkedName } from '../../../core/block/names.ts'
import { mergeStated } from '../../../core/block/stated-options.ts'

export const policies = ['fair', 'capacity', 'fifo'] as const
export const placements = ['spread', 'pack'] as const

/** How much of the pool one tenant may use. */
export interface TenantRules {
  /** With policy `fair`: a tenant of weight 2 gets twice the share. Default 1. */
  readonly weight?: number
  /** Under the `capacity` policy: the tenant's guaranteed share. Below it, its tasks go first. Default: 0. */
  readonly guaranteed?: number
  /** The largest share of the pool that the tenant may use, from 0 to 1. Default: 1. */
  readonly max?: number
}

/** Changes to the scheduler's settings. Omitted options keep their current values. */
export interface SchedulerOptions {
  /** Orders tasks of equal priority by weighted fair share, guaranteed capacity, or arrival. Default: `'fair'`. */
  readonly policy?: (typeof policies)[number]
  /** Whether tasks go to the emptiest worker (`'spread'`, the default) or the fullest (`'pack'`). */
  readonly placement?: (typeof placements)[number]
  /** Stops tasks to make room for a higher priority, or for a tenant below its share. Default false. */
  readonly preempt?: boolean
  /** How long smaller tasks may overtake a large one before capacity is reserved for it. Default: `'30s'`. */
  readonly reserveAfter?: Duration
  /**
   * How long a task with the `near` option waits for its preferred worker, and then for its preferred zone,
   * before it runs elsewhere. Default: `'3s'`.
   */
  readonly localityWait?: Duration
  /** Scheduling rules by tenant name. Omitted rules keep their values. */
  readonly tenants?: Readonly<Record<string, TenantRules>>
}

/** A tenant's rules as they are stored and reported. */
export interface TenantSettings extends Omit<TenantRules, 'max'> {
  /** The stored name of the option `max`. */
  readonly most?: number
}

export interface SchedulerSettings
  extends Required<Pick<SchedulerOptions, 'policy' | 'placement' | 'preempt'>> {
  /** The stored name of the option `reserveAfter`. */
  readonly patienceMs: number
  readonly localityWaitMs: number
  readonly tenants: Readonly<Record<string, TenantSettings>>
}

export const defaultSettings: SchedulerSettings = {
  policy: 'fair',
  placement: 'spread',
  preempt: false,
  patienceMs: 30_000,
  localityWaitMs: 3_000,
  tenants: {},
}

/** Applies a user's changes to the stored settings, or throws `invalid-argument`. */
export function changedSettings(before: SchedulerSettings, options: SchedulerOptions): SchedulerSettings {
  assertKnownOptions(options, ['policy', 'placement', 'preempt', 'reserveAfter', 'localityWait', 'tenants'])
  const { policy = before.policy, placement = before.placement, preempt = before.preempt } = options
  if (!policies.includes(policy)) throw invalidArgument('policy', policy, "'fair', 'capacity' or 'fifo'")
  if (!placements.includes(placement)) throw invalidArgument('placement', placement, "'spread' or 'pack'")
  if (typeof preempt !== 'boolean') throw invalidArgument('preempt', preempt, 'true or false')
  const changed = mapValues(options.tenants ?? {}, (rules, name) =>
    checkedRules(`tenants.${checkedName('tenant', name)}`, before.tenants[name] ?? {}, rules),
  )
  const tenants = { ...before.tenants, ...changed }
  const total = Object.values(tenants).reduce((sum, { guaranteed = 0 }) => sum + guaranteed, 0)
  if (total > 1 + 1e-9) throw invalidArgument('the sum of the guaranteed shares', total, 'at most 1')
  return {
    policy,
    placement,
    preempt,
    patienceMs: durationArgument('reserveAfter', options.reserveAfter ?? before.patienceMs),
    localityWaitMs: durationArgument('localityWait', options.localityWait ?? before.localityWaitMs),
    tenants,
  }
}

/** Merges a tenant's new rules over its stored ones, and validates the result. `max` is stored as `most`. */
function checkedRules(field: string, before: TenantSettings, rules: TenantRules): TenantSettings {
  if (typeof rules !== 'object' || rules === null)
    throw invalidArgument(field, rules, 'an object such as { weight: 2 }')
  assertKnownOptions(rules, ['weight', 'guaranteed', 'max'])
  const { most: max, ...kept } = before
  const statements = [{ ...kept, max }, rules].map((options) => ({ program: '', options }))
  const { max: most, ...others } = mergeStated<TenantRules>(statements).options
  const { weight = 1, guaranteed = 0 } = others
  const check = (name: string, value: number, min: number, max: number): void => {
    if (!(typeof value === 'number' && value >= min && value <= max))
      throw invalidArgument(`${field}.${name}`, value, `a number from ${min} to ${max}`)
  }
  check('weight', weight, 0.001, 1_000)
  check('max', most === undefined ? 1 : most, 0, 1)
  check('guaranteed', guaranteed, 0, most ?? 1)
  return most === undefined ? others : { ...others, most }
}
