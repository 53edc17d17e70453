// Tells work that is merely slow from work that has stalled: it is in an outage, or it only sleeps or waits.
// How long an attempt takes never counts, since a result must not depend on a provider's speed.
import type { World } from '../../../core/contracts/world.ts'
import { patientRetries } from '../../../core/retries/retry-policy.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { parkedReason } from '../model/parked-work.ts'
import type { StepRecord } from '../model/run-record.ts'

/** The longest pause of the default backoff. */
const maxPauseMs = 300_000
/** Runs that have joined each other may form a cycle. */
const maxDepth = 8

/** Whether a step has failed as often as parks a run by default, or its retry is far off. A lock's polls do not count. */
export function isInOutage({ isOverdue, lock, failures, dueMs = 0 }: StepRecord, { clock }: World): boolean {
  const hasFailedOften = lock === undefined && failures >= patientRetries.attempts
  return isOverdue === true || hasFailedOften || dueMs - clock.wallMs() > maxPauseMs
}

/** Whether all these open steps have stalled. A child has if it is parked, or if all its own open steps have. */
export async function areStalled(parts: RunParts, steps: readonly StepRecord[], depth = 0): Promise<boolean> {
  for (const step of steps) {
    if (step.kind === 'step' && !isInOutage(step, parts.world)) return false
    if (step.kind !== 'child' || depth === maxDepth) continue
    const record = step.child && (await parts.runs.head(step.child.path))?.record
    if (record !== undefined && parkedReason(record) !== undefined) continue
    const open =
      record?.status.state === 'running' ? record.steps.filter(({ state }) => state === 'open') : []
    if (!(await areStalled(parts, open, depth + 1))) return false
  }
  return steps.length > 0
}
