import { InvariantViolation } from '../invariants/violation.ts'
import type { FaultClass } from '../world/fault-classes.ts'
import { SimulationError } from '../world/simulation-error.ts'
import type { Simulation } from '../world/simulation.ts'

/** The result of simulating one seed. */
export interface RunReport {
  /** The seed of the run. */
  readonly seed: number
  /** The result. `unknown` means that a check reached a limit before deciding. */
  readonly verdict: 'ok' | 'violation' | 'unknown'
  /** The first invariant violation, if any. */
  readonly violation?: { readonly invariant: string; readonly message: string; readonly explanation: string }
  /** A hash of all events in the run. The same seed and program give the same hash. */
  readonly logHash: string
  readonly configuration: { readonly nodes: number; readonly faults: readonly FaultClass[] }
  /** The total simulated time, in milliseconds. */
  readonly virtualMs: number
  readonly events: number
  readonly steps: number
  readonly entries: number
  readonly calls: number
  /** The number of faults injected, by class. */
  readonly faults: Readonly<Record<string, number>>
  /** How often each noteworthy situation occurred, as a measure of coverage. */
  readonly reached: Readonly<Record<string, number>>
}

/** How a run ended. */
export interface Judgement {
  readonly violation: InvariantViolation | undefined
  /** True if the check of some history reached its limit before deciding. */
  readonly isUnknown?: boolean
}

/** Runs `play`, and turns a failure of the system under test into a violation instead of a rejection. */
export async function judged(play: () => Promise<Judgement>): Promise<Judgement> {
  try {
    return await play()
  } catch (error) {
    return { violation: violationFrom(error) }
  }
}

/** The part of a report that is the same for all runs. */
export function reportOf({ seed, nowMs, logHash, log }: Simulation, judgement: Judgement) {
  return { seed, ...verdictOf(judgement, nowMs), logHash, virtualMs: nowMs, events: log.count }
}

export function verdictOf(
  { violation, isUnknown }: Judgement,
  nowMs: number,
): Pick<RunReport, 'verdict' | 'violation'> {
  if (violation === undefined) return { verdict: isUnknown === true ? 'unknown' : 'ok', violation }
  const { invariant, message, explanation } = violation
  return {
    verdict: 'violation',
    violation: { invariant, message: `${message} (at ${nowMs} ms)`, explanation },
  }
}

/** Calls `look` periodically, outside all processes, to check invariants. It must change nothing. */
export function keepLooking(simulation: Simulation, everyMs: number, look: () => void): void {
  simulation.after(everyMs, () => {
    look()
    keepLooking(simulation, everyMs, look)
  })
}

/** The counts that are above zero, by name. */
export function countsOf(counts: ReadonlyMap<string, number>, prefix = ''): Record<string, number> {
  const happened = [...counts].filter(([, count]) => count > 0)
  return Object.fromEntries(happened.map(([name, count]) => [`${prefix}${name}`, count]))
}

/** Finds the violated invariant in the error that ended a run. */
function violationFrom(error: unknown): InvariantViolation {
  if (!(error instanceof SimulationError)) throw error
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    if (cause instanceof InvariantViolation) return cause
  }
  const cause = error.cause instanceof Error ? (error.cause.stack ?? '') : ''
  return new InvariantViolation('no-crash', error.message, cause)
}
