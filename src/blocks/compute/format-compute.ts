// Formats the answers of the compute operations as text for the CLI.
import { formatList } from '../../core/base/format-table.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { textLines } from '../../core/base/text-lines.ts'
import type { DeadTask } from './dead-tasks.ts'
import { progressBar } from './map-reduce/progress-bar.ts'
import type { ComputeStatus, TaskReport, WorkerStatus } from './pool-view.ts'
import { formatResource, type ResourceName } from './resources.ts'
import { obstacleText } from './scheduling/explain.ts'

const percent = (share: number): string => `${Math.round(100 * share)} %`

const usageOf =
  (name: ResourceName) =>
  ({ capacity, measured }: WorkerStatus): string =>
    `${percent(measured.use[name] / capacity[name])} of ${formatResource(name, capacity[name])}`

export function formatStatus({ workers, tenants, tasks, services, jobs }: ComputeStatus): string {
  const tables = [
    formatList(workers, 'there are no workers; start one with: althing compute work ./tasks.mjs\n', {
      WORKER: ({ id, isDraining }) => (isDraining ? `${id} (draining)` : id),
      ZONE: ({ zone = '' }) => zone,
      TASKS: 'running',
      CPU: usageOf('cpu'),
      MEMORY: usageOf('memory'),
      ALARMS: ({ alarms }) => alarms.join(', '),
    }),
    formatList(tenants, '', {
      TENANT: 'name',
      SHARE: ({ share }) => percent(share),
      RUNNING: 'running',
      WAITING: 'waiting',
    }),
    formatList(tasks, '', {
      TASK: 'id',
      NAME: 'name',
      STATE: 'state',
      SINCE: ({ sinceMs }) => formatTime(sinceMs),
      'WHERE OR WHY': (task) => task.reason ?? task.workers.join(', '),
    }),
    formatList(services, '', { SERVICE: 'name', RUNNING: 'running', WANTED: 'wanted', RESTARTS: 'restarts' }),
    formatList(jobs, '', { JOB: 'name', STAGES: ({ stages }) => progressBar(stages) }),
  ]
  return tables.filter(Boolean).join('\n')
}

export function formatDeadTasks(tasks: readonly DeadTask[]): string {
  return formatList(tasks, 'there are no dead letters\n', {
    ID: 'id',
    NAME: 'name',
    'FAILED AT': ({ atMs }) => formatTime(atMs),
    ERROR: 'error',
  })
}

export function formatReport({ summary, state, failure, obstacles }: TaskReport): string {
  const last = failure === undefined || state === 'failed' ? [] : [`Last failure: ${failure.message}`]
  const table = formatList(obstacles, '', { WORKER: 'worker', OBSTACLE: obstacleText })
  return [textLines([summary, ...last]), table].filter(Boolean).join('\n')
}
