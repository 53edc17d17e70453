import type { CronRecord } from '../cron-types.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

/** One attempt of a cron run, as the simulated handler saw it. */
export interface ObservedRun {
  readonly schedule: string
  readonly id: string
  readonly attempt: number
  readonly token: number
  readonly scheduledMs: number
  readonly by: string
  /** True if the handler finished while it still held the run's lease. */
  hasEnded: boolean
}

/**
 * Cron's invariants. No attempt starts twice, and tokens increase. The schedule `at-most-once` makes no second attempt.
 * In the schedule `at-least-once`, every occurrence but the last ones finishes or is recorded as missed or skipped.
 */
export function checkOccurrencesOnce(
  runs: readonly ObservedRun[],
  everyMs: number,
  /** The history of the schedule `at-least-once`. */
  records: readonly Pick<CronRecord, 'outcome' | 'scheduledMs' | 'count' | 'attempt'>[],
  /** An occurrence may be parked once this attempt has been interrupted. */
  parkedAfter = Infinity,
): InvariantViolation | undefined {
  const parked = records.filter(
    ({ outcome, attempt = 0 }) => outcome === 'interrupted' && attempt >= parkedAfter,
  )
  const excused = new Set([...unrunTimes(records, everyMs), ...parked.map(({ scheduledMs }) => scheduledMs)])
  const repeating = runs.filter(({ schedule }) => schedule === 'at-least-once')
  const dropped = droppedRun(repeating, excused)
  if (dropped !== undefined)
    return new InvariantViolation(
      'interrupted-runs-repeat',
      `the run ${dropped.id} was interrupted on ${dropped.by}, and later ones ran, but it was not repeated`,
    )
  for (const schedule of new Set(runs.map((run) => run.schedule))) {
    const own = runs.filter((run) => run.schedule === schedule)
    const problem =
      findDuplicate(own) ??
      (schedule === 'at-least-once' ? findLostOccurrence(own, everyMs, excused) : findSecondAttempt(own))
    if (problem !== undefined) return new InvariantViolation('occurrences-once', `${schedule}: ${problem}`)
  }
  return undefined
}

function droppedRun(runs: readonly ObservedRun[], excused: ReadonlySet<number>): ObservedRun | undefined {
  const ended = new Set(runs.filter(({ hasEnded }) => hasEnded).map(({ scheduledMs }) => scheduledMs))
  const lastMs = Math.max(...ended)
  return runs.find(
    ({ scheduledMs }) => scheduledMs < lastMs && !ended.has(scheduledMs) && !excused.has(scheduledMs),
  )
}

function findDuplicate(runs: readonly ObservedRun[]): string | undefined {
  const given = new Map<string, ObservedRun>()
  let newest = 0
  for (const run of runs) {
    const name = `${run.id}, attempt ${run.attempt}`
    const before = given.get(name)
    if (before !== undefined) return `${name} was given to ${before.by} and to ${run.by}`
    if (run.token <= newest) return `${name} has token ${run.token}, after one with ${newest}`
    given.set(name, run)
    newest = run.token
  }
  return undefined
}

function findSecondAttempt(runs: readonly ObservedRun[]): string | undefined {
  const second = runs.find(({ attempt }) => attempt > 1)
  return second && `${second.id} was run again by ${second.by}`
}

/** The times of the occurrences that the history records as missed or skipped. */
function unrunTimes(
  records: readonly Pick<CronRecord, 'outcome' | 'scheduledMs' | 'count'>[],
  everyMs: number,
): Set<number> {
  const unrun = records.filter(({ outcome }) => outcome === 'missed' || outcome === 'skipped')
  return new Set(
    unrun.flatMap(({ scheduledMs, count }) =>
      Array.from({ length: count }, (_, i) => scheduledMs - i * everyMs),
    ),
  )
}

/** Finds an occurrence before the last finished one that neither finished nor has a record. */
function findLostOccurrence(
  runs: readonly ObservedRun[],
  everyMs: number,
  unrun: ReadonlySet<number>,
): string | undefined {
  const ended = new Set(runs.filter(({ hasEnded }) => hasEnded).map(({ scheduledMs }) => scheduledMs))
  const first = Math.min(...runs.map(({ scheduledMs }) => scheduledMs))
  const last = Math.max(...ended)
  for (let atMs = first; atMs < last; atMs += everyMs)
    if (!ended.has(atMs) && !unrun.has(atMs))
      return `the occurrence of ${atMs} ms was never run to its end, and the history does not say so`
  return undefined
}
