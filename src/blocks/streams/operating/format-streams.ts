// Formats stream jobs and savepoints for the command line.
import { formatDurationMs } from '../../../core/base/duration.ts'
import { formatList, formatTable } from '../../../core/base/format-table.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { JobDescription, JobSummary, SavepointDescription, StageDescription } from '../stream-types.ts'

export function formatJobs(jobs: readonly JobSummary[]): string {
  return formatList(jobs, 'there are no stream jobs\n', {
    JOB: 'name',
    STATUS: 'status',
    PROCESSES: ({ members }) => members.length,
    '': ({ failure }) => failure?.message ?? '',
  })
}

export function formatJob({ name, status, members, checkpoints, failure, stages }: JobDescription): string {
  const head = [
    `${name}: ${status}; checkpoints in ${checkpoints}`,
    ...members.map((member) => `runs in ${member}`),
  ]
  if (failure !== undefined)
    head.push(`${failure.instance} failed at ${formatTime(failure.atMs)}: ${failure.message}`)
  if (failure?.event !== undefined) {
    const howToSkip = `to continue without this event: althing streams skip ${name}`
    head.push(failure.isSkipped === true ? 'the job will skip this event when it runs again' : howToSkip)
  }
  const metricColumns = ['EVENTS/S', 'IN', 'OUT', 'LATE', 'BAD', 'LAG', 'STATE', 'WATERMARK']
  const columns = ['STAGE', 'KIND', 'READS', 'PUBLISHES TO', ...metricColumns]
  const table = formatTable([columns, ...stages.map(rowOf)])
  return [textLines(head), table, textLines(stages.flatMap(notesOf))].filter(Boolean).join('\n')
}

export function formatSavepoints(savepoints: readonly SavepointDescription[]): string {
  if (savepoints.length === 0) return 'there are no savepoints\n'
  return formatTable([
    ['SAVEPOINT', 'JOB', 'TAKEN', 'SIZE'],
    ...savepoints.map(({ name, job, atMs, bytes }) => [name, job, formatTime(atMs), formatBytes(bytes)]),
  ])
}

function rowOf(stage: StageDescription): (string | number)[] {
  const { eventsPerSecond, eventsIn, eventsOut, eventsLate, eventsBad, lag, stateBytes, watermarkMs } =
    stage.totals
  return [
    stage.name,
    stage.kind,
    stage.inputs.map((from) => ('topic' in from ? from.topic : from.stage)).join(', '),
    stage.sinks.join(', ') || '-',
    ...[Math.round(eventsPerSecond), eventsIn, eventsOut, eventsLate, eventsBad, lag],
    formatBytes(stateBytes),
    watermarkMs === undefined ? '-' : formatTime(watermarkMs),
  ]
}

function notesOf({ name, pressure, slowest }: StageDescription): string[] {
  const notes = pressure === 'origin' ? [`${name}: cannot keep up; back-pressure starts here`] : []
  if (slowest === undefined) return notes
  const { topic, partition, behindMs } = slowest
  const why = behindMs === undefined ? 'has had no event' : `is ${formatDurationMs(behindMs)} behind`
  return [...notes, `${name}: the watermark waits for partition ${partition} of ${topic}, which ${why}`]
}
