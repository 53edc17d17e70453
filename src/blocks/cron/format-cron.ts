import { formatAge, formatDurationMs } from '../../core/base/duration.ts'
import { timesText } from './cron-times.ts'
import type { CronDefinition, CronOverview, CronRecord } from './cron-types.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { textLines } from '../../core/base/text-lines.ts'

/** The output of `althing cron list`: each schedule with its next time, and its running and queued runs. */
export function formatSchedules(schedules: readonly CronOverview[], nowMs: number): string {
  if (schedules.length === 0) return 'there are no schedules\n'
  return textLines(schedules.flatMap((schedule) => linesOf(schedule, nowMs)))
}

/** The output of `althing cron history`: one line for each record. */
export function formatHistory(records: readonly CronRecord[]): string {
  if (records.length === 0) return 'nothing has been run yet\n'
  return textLines(records.map(formatRecord))
}

function linesOf(schedule: CronOverview, nowMs: number): string[] {
  const { name, definition, nextMs, paused, running, waiting } = schedule
  const facts = [rulesOf(definition)]
  if (nextMs !== undefined) facts.push(nextText(nextMs, nowMs))
  if (paused !== undefined) {
    const why = paused.reason === undefined ? '' : `: ${paused.reason}`
    facts.push(`paused by ${paused.by} since ${formatTime(paused.atMs)}${why}`)
  }
  for (const run of running)
    facts.push(`runs: ${run.id} on ${run.by}, for ${formatAge(run.startedMs, nowMs)}`)
  if (waiting.length > 0) facts.push(`${waiting.length} waiting, first ${waiting[0]?.id}`)
  return [`${name}: ${timesText(definition)}`, ...facts.map((fact) => `  ${fact}`)]
}

function rulesOf({ missed, overlap, delivery }: CronDefinition): string {
  return `${delivery}, missed: ${missed}, overlap: ${overlap}`
}

function nextText(nextMs: number, nowMs: number): string {
  const leftMs = nextMs - nowMs
  if (leftMs >= 0) return `next ${formatTime(nextMs)}, in ${formatDurationMs(leftMs)}`
  return `due since ${formatTime(nextMs)}: no instance has taken it yet`
}

function formatRecord(record: CronRecord): string {
  const { id, outcome, count, by, attempt = 1, durationMs, result, error } = record
  const parts = [id, outcome]
  if (count > 1) parts.push(`(${count} occurrences)`)
  if (attempt > 1) parts.push(`attempt ${attempt}`)
  if (durationMs !== undefined) parts.push(`after ${formatDurationMs(durationMs)}`)
  if (by !== undefined) parts.push(`on ${by}`)
  const said = error ?? result
  return said === undefined ? parts.join(' ') : `${parts.join(' ')}: ${said}`
}
