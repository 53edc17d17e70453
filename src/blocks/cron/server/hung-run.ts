import { commandLine, type StuckWork, stuckAfterMs } from '../../../core/block/stuck-work.ts'
import type { CronOverview, CronRecord } from '../cron-types.ts'

/** Finds a hung run for `doctor`. Runs report no progress, so a long one counts only if it delays an occurrence. */
export function hungRun(
  { name, definition, running, waiting }: CronOverview,
  records: readonly CronRecord[],
  nowMs: number,
): StuckWork | undefined {
  const run = running.find(({ startedMs }) => nowMs - startedMs >= stuckAfterMs)
  if (run === undefined || definition.timeoutMs !== undefined) return undefined
  const skipped = records.filter(({ outcome }) => outcome === 'skipped')
  if (![...skipped, ...waiting].some(({ scheduledMs }) => scheduledMs > run.startedMs)) return undefined
  return {
    subject: `schedule ${name} (hung)`,
    message: `a run of the schedule '${name}' has not ended, and holds up the later ones`,
    advice: `if it hangs, restart ${run.by}. Give the schedule a timeout, which also allows a run to take that long`,
    command: commandLine('cron history', name),
    forMs: Math.round(nowMs - run.startedMs),
  }
}
