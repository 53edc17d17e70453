import { formatAge } from '../../core/base/duration.ts'
import type { ServiceInstance } from './discovery-types.ts'
import { formatList } from '../../core/base/format-table.ts'

/** Formats a table for the CLI, with one row for each instance. */
export function formatServices(instances: readonly ServiceInstance[], nowMs: number): string {
  return formatList(instances, 'no service has an instance\n', {
    SERVICE: 'service',
    INSTANCE: 'id',
    ADDRESS: 'address',
    HEALTH: healthOf,
    ZONE: 'zone',
    VERSION: 'version',
    WEIGHT: ({ weight }) => String(weight),
    SINCE: ({ registeredAtMs }) => formatAge(registeredAtMs, nowMs),
    CHECK: checkOf,
  })
}

function healthOf({ health, state }: ServiceInstance): string {
  const marks = [state === 'draining' ? 'draining' : '', health.flapping ? 'flapping' : '']
  return [health.state, ...marks.filter((mark) => mark !== '')].join(', ')
}

function checkOf({ check, health }: ServiceInstance): string {
  const [last] = health.results
  const result =
    last === undefined ? '' : `${last.ok ? 'ok' : 'failed'}${last.note === undefined ? '' : `: ${last.note}`}`
  if (check === undefined) return result
  return `${check.kind} ${check.target}${check.by === 'cluster' ? ' by the cluster' : ''}${result === '' ? '' : ` (${result})`}`
}
