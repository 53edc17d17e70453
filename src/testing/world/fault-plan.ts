import { invalidArgument } from '../../core/contracts/errors.ts'
import { type FaultClass, faultClasses } from './fault-classes.ts'
import type { SeededRandom } from './seeded-random.ts'

/** The frequency, duration and severity of one fault class. */
export interface FaultRate {
  /** The mean time between faults, in simulated milliseconds. */
  readonly intervalMsMean: number
  /** The mean duration of a fault, in simulated milliseconds. */
  readonly durationMsMean: number
  /** The severity of the faults, from 0 (mildest) to 1 (worst). */
  readonly severity: number
}

/** The fault classes to inject, and their rates. */
export type FaultPlan = ReadonlyMap<FaultClass, FaultRate>

/** Parses `all`, `none`, or a comma-separated list of fault classes. */
export function parseFaultClasses(text: string): FaultClass[] {
  return [...parseFaults(text, faultClasses, 'faults')]
}

export function parseFaults<Fault extends string>(
  text: string,
  known: readonly Fault[],
  field = '--faults',
): readonly Fault[] {
  if (text === 'all') return known
  if (text === 'none') return []
  const names = text.split(',').map((name) => name.trim())
  const unknown = names.find((name) => !(known as readonly string[]).includes(name))
  if (unknown !== undefined)
    throw invalidArgument(field, unknown, `'all', 'none', or a list of: ${known.join(', ')}`)
  return known.filter((name) => names.includes(name))
}

/**
 * Chooses a random subset of the allowed fault classes, each with random rates (swarm testing). If only one
 * is allowed, it is always included.
 */
export function drawFaultPlan(random: SeededRandom, allowed: readonly FaultClass[]): FaultPlan {
  const plan = new Map<FaultClass, FaultRate>()
  if (allowed.length === 0) return plan
  const share = random.pick([0.25, 0.5, 0.75, 1])
  const chosen = allowed.filter(() => random.chance(share))
  for (const name of chosen.length > 0 ? chosen : [random.pick(allowed)]) {
    plan.set(name, {
      intervalMsMean: random.pick([500, 1_500, 4_000, 10_000]),
      durationMsMean: random.pick([100, 500, 2_000, 6_000]),
      severity: random.float(),
    })
  }
  return plan
}
