import type { Duration } from '../../../core/base/duration.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { checkOneOf } from '../../../core/contracts/log-arguments.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { type FaultKind, faultKinds } from './faults.ts'

/**
 * The durability of simulated servers. A `'durable'` server keeps every acknowledged write. A `'lossy'` one
 * loses the last second of writes on failover.
 */
export interface ServerSetUps {
  /** Whether the simulated Redis loses recent writes on failover. Default: `'lossy'`. */
  readonly redis?: 'durable' | 'lossy'
  /** Whether the simulated NATS loses recent writes on failover. Default: `'lossy'`. */
  readonly nats?: 'durable' | 'lossy'
  /** Whether the simulated PostgreSQL loses recent writes on failover. Default: `'durable'`. */
  readonly postgres?: 'durable' | 'lossy'
}

/** Options for `simulate`. */
export interface SimulateOptions {
  /**
   * The number of seeds to run, starting at 1, or a list of seeds. `ALTHING_SEEDS` and `ALTHING_SEED`
   * override it. Default: 50.
   */
  readonly seeds?: number | readonly number[]
  /** The kinds of fault to inject. Default: all. */
  readonly faults?: readonly FaultKind[]
  /** No fault begins after this much simulated time. Default '30s'. */
  readonly faultsFor?: Duration
  /** The simulated time after which an unfinished scenario fails. Default: `'10m'`. */
  readonly limit?: Duration
  /** The durability of the simulated Redis, NATS and PostgreSQL servers. */
  readonly servers?: ServerSetUps
  /** The number of worker threads, if the scenario is given as a module URL. Default: one per core. */
  readonly threads?: number
  /** Stops the simulation after the current seed. */
  readonly signal?: AbortSignal
}

/** Plain data, so that it can be sent to a worker thread. */
export interface RunSettings {
  readonly kinds: readonly FaultKind[]
  readonly faultsForMs: number
  readonly limitMs: number
  readonly servers: ServerSetUps
}

export interface Plan {
  readonly settings: RunSettings
  readonly seeds: readonly number[]
  /** Present if `ALTHING_SEED` is set. That may also name the points at which faults strike. */
  readonly replay?: { readonly points: readonly string[] | undefined }
}

const maxSeeds = 10_000_000

/** Checks the options of `simulate`, and applies the environment's overrides. Throws `invalid-argument`. */
export function planOf(options: SimulateOptions, environment: NodeJS.ProcessEnv): Plan {
  assertKnownOptions(options, ['seeds', 'faults', 'faultsFor', 'limit', 'servers', 'threads', 'signal'])
  const { faults = faultKinds, faultsFor = '30s', limit = '10m', servers = {}, threads = 1 } = options
  if (!Array.isArray(faults)) throw invalidArgument('faults', faults, `a list of: ${faultKinds.join(', ')}`)
  for (const kind of faults) checkOneOf('faults', kind, faultKinds)
  assertKnownOptions(servers, ['redis', 'nats', 'postgres'])
  for (const [engine, setUp = 'lossy'] of Object.entries(servers))
    checkOneOf(`servers.${engine}`, setUp, ['durable', 'lossy'])
  wholeNumber('threads', threads, 1, 256)
  const settings = {
    kinds: faultKinds.filter((kind) => faults.includes(kind)),
    faultsForMs: durationArgument('faultsFor', faultsFor),
    limitMs: durationArgument('limit', limit, 1),
    servers,
  }
  return { settings, seeds: seedsOf('seeds', options.seeds ?? 50), ...overridesIn(environment) }
}

function seedsOf(field: string, seeds: number | readonly number[]): readonly number[] {
  if (typeof seeds !== 'object') {
    wholeNumber(field, seeds, 1, maxSeeds)
    return Array.from({ length: seeds }, (_, i) => i + 1)
  }
  if (!(seeds.length > 0)) throw invalidArgument(field, seeds, 'a count, or a list of at least one seed')
  for (const seed of seeds) wholeNumber(field, seed, 0)
  return seeds
}

function overridesIn(environment: NodeJS.ProcessEnv): Partial<Plan> {
  const replayValue = environment.ALTHING_SEED?.trim() ?? ''
  const count = environment.ALTHING_SEEDS?.trim() ?? ''
  if (replayValue !== '') {
    // Matches `7`, `7:none`, or a seed with fault points, such as `7:shop.request2,shop.timer8@3`.
    const [, seed, list] =
      /^(\d{1,15})(?::(none|(?:[\w.-]+\.[a-z]+\d+(?:@\d+)?(?:,(?!$)|$))+))?$/.exec(replayValue) ?? []
    if (seed === undefined)
      throw invalidArgument(
        'ALTHING_SEED',
        replayValue,
        "a seed, or the replay value from a failure report, such as '7:shop.request2'",
      )
    return { seeds: [Number(seed)], replay: { points: list === 'none' ? [] : list?.split(',') } }
  }
  if (count === '') return {}
  if (!/^\d+$/.test(count)) throw invalidArgument('ALTHING_SEEDS', count, 'a number of seeds, such as 1000')
  return { seeds: seedsOf('ALTHING_SEEDS', Number(count)) }
}
