// What a restart and a resume share: a new record takes the place of the run.
import type { CallOptions } from '../../../core/contracts/store.ts'
import { joined } from '../commits/ending.ts'
import type { RunParts } from '../commits/run-parts.ts'
import {
  hasEnded,
  isDelayed,
  queuedJob,
  runNumberOf,
  type RunRecord,
  stepNonceOf,
  updated,
} from '../model/run-record.ts'
import { discardedOf, remnantsOf } from '../model/remnants.ts'
import { delayedUntil, firstWake, newTurn, successorOf, timeoutOf } from '../commits/run-start.ts'
import type { RunCommit, StoredRun } from '../storage/run-store.ts'
import { repeatRefusedSignals } from './late-requests.ts'
import { releaseKeys } from './redelivery.ts'

/** What a resume or restart does with the steps so far. A child's steps are named `step > its step`. */
export interface RerunPlan {
  /** The steps that run again, if the function reaches them. */
  readonly repeats: readonly string[]
  /** The steps that keep their outcomes. */
  readonly keeps: readonly string[]
  /**
   * Finished steps that may have built on a step that runs again, and caught failures that may have ended the run.
   * Also `refused signal NAME`, for signals that came after the failure: `repeat` delivers them.
   * A resume fails until `repeat` or `keep` names each. Absent if there are none.
   */
  readonly undecided?: readonly string[]
  /** The waits that a restart forgets, and whose signals and updates the run gets again. Absent if there are none. */
  readonly redelivers?: readonly string[]
  /**
   * The waits that a restart forgets together with their messages: refused updates, and the answers to tokens that are
   * created again. Absent if there are none.
   */
  readonly drops?: readonly string[]
}

/** The record that reruns this one, without steps. It has the same random values, and its whole `timeout` again. */
export function rerunOf({ world }: RunParts, record: RunRecord): RunRecord {
  const timeoutMs = timeoutOf(record)
  const { job, turn } = record.dispatch
  const successor = { ...successorOf(world, record), quirks: record.quirks, input: record.input }
  return updated(successor, {
    identity: { seed: record.identity.seed ?? stepNonceOf(record) },
    dispatch: hasEnded(record) || job === queuedJob ? newTurn(world, turn?.key) : undefined,
    timing: { timeoutMs, deadlineMs: timeoutMs && world.clock.wallMs() + timeoutMs },
  })
}

/** Stores `successor` in the run's place. Returns false if the run has changed, or one of the `guards` fails. */
export async function replaceRun(
  parts: RunParts,
  run: StoredRun,
  successor: RunRecord,
  guards: RunCommit = {},
  options?: CallOptions,
): Promise<boolean> {
  const { runs, jobs, world } = parts
  const { path, record } = run
  if (record.status.hasKeptSignals) await runs.restoreSignals(run)
  if (successor.repair.resumed) await repeatRefusedSignals(parts, run, successor.repair.choices)
  if (successor.repair.resumed) await releaseKeys(parts, run, successor)
  const discarded = discardedOf(remnantsOf(record), remnantsOf(successor))
  if (discarded.length > 0 || record.effects.discarded || runNumberOf(record) > runNumberOf(successor))
    successor = updated(successor, { effects: { discarded } })
  const isNewWork = hasEnded(record)
  // A run that was never due keeps its time.
  if (record.timing.dueMs !== undefined)
    successor = delayedUntil(world, successor, Math.max(record.timing.dueMs, world.clock.wallMs()))
  const commit: RunCommit = {
    expect: [{ is: 'unchanged', run }, ...(isNewWork ? [{ is: 'not-open', path } as const] : [])],
    changes: [{ do: 'replace', run, record: successor }],
    wake: { ...firstWake(parts, path, successor), isNewWork },
  }
  if (!(await runs.commit(joined(commit, guards), options))) return false
  const { queue, timer } = record.dispatch
  if (isDelayed(record) && timer !== undefined) jobs.remove(queue, timer).catch(() => {})
  return true
}
