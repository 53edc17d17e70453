// Formats the answers of the compute operations as text for the CLI.
import { formatTable } from '../../core/base/format-table.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { textLines } from '../../core/base/text-lines.ts'
import type { DeadTask } from './dead-tasks.ts'
import { progressBar } from './map-reduce/progress-bar.ts'
import type { ComputeStatus, TaskReport, WorkerStatus } from './pool-view.ts'
import { formatResource, type ResourceName } from './resources.ts'
import { obstacleText } from './scheduling/explain.ts'

type Row = readonly (string | number)[]

const percent = (share: number): string => `${Math.round(100 * share)} %`

function table<Item>(head: Row, items: readonly Item[], rowOf: (item: Item) => Row): string[] {
  return items.length === 0 ? [] : [formatTable([head, ...items.map(rowOf)])]
}

function workerRow({ id, zone = '', running, capacity, measured, alarms, isDraining }: WorkerStatus): Row {
  const use = (name: ResourceName): string =>
    `${percent(measured.use[name] / capacity[name])} of ${formatResource(name, capacity[name])}`
  return [isDraining ? `${id} (draining)` : id, zone, running, use('cpu'), use('memory'), alarms.join(', ')]
}

export function formatStatus({ workers, tenants, tasks, services, jobs }: ComputeStatus): string {
  return [
    ...(workers.length === 0
      ? ['there are no workers; start one with: althing compute work ./tasks.mjs\n']
      : []),
    ...table(['WORKER', 'ZONE', 'TASKS', 'CPU', 'MEMORY', 'ALARMS'], workers, workerRow),
    ...table(['TENANT', 'SHARE', 'RUNNING', 'WAITING'], tenants, (row) => [
      row.name,
      percent(row.share),
      row.running,
      row.waiting,
    ]),
    ...table(['TASK', 'NAME', 'STATE', 'SINCE', 'WHERE OR WHY'], tasks, (row) => [
      row.id,
      row.name,
      row.state,
      formatTime(row.sinceMs),
      row.reason ?? row.workers.join(', '),
    ]),
    ...table(['SERVICE', 'RUNNING', 'WANTED', 'RESTARTS'], services, (row) => [
      row.name,
      row.running,
      row.wanted,
      row.restarts,
    ]),
    ...table(['JOB', 'STAGES'], jobs, ({ name, stages }) => [name, progressBar(stages)]),
  ].join('\n')
}

export function formatDeadTasks(tasks: readonly DeadTask[]): string {
  const rowOf = ({ id, name, atMs, error }: DeadTask): Row => [id, name, formatTime(atMs), error]
  return table(['ID', 'NAME', 'FAILED AT', 'ERROR'], tasks, rowOf)[0] ?? 'there are no dead letters\n'
}

export function formatReport({ summary, state, failure, obstacles }: TaskReport): string {
  const last = failure === undefined || state === 'failed' ? [] : [`Last failure: ${failure.message}`]
  return [
    textLines([summary, ...last]),
    ...table(['WORKER', 'OBSTACLE'], obstacles, (row) => [row.worker, obstacleText(row)]),
  ].join('\n')
}
