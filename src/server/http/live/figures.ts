import type { z } from 'zod'
import type { Sent } from '../../../core/block/operation.ts'
import type { figures } from '../answers.ts'
import type { GatewayMetrics } from '../../../blocks/gateway/gateway-metrics.ts'
import type { ClusterView } from '../cluster/cluster-view.ts'
import type { GatewayView } from '../../../blocks/gateway/server/gateway-stats.ts'

/** What the console draws, of one moment and over the whole cluster. Absent: not known then. */
export type Figures = Sent<z.output<typeof figures>>

export function figuresOf({ members, at }: ClusterView, gateways: readonly GatewayView[]): Figures {
  const statuses = members.flatMap(({ status }) => status ?? [])
  const metrics = gateways.flatMap(({ stats }) => metricsIn(stats) ?? [])
  const figures: Record<keyof Figures, number | undefined> = {
    atMs: at,
    entries: most(statuses.map(({ commitIndex }) => commitIndex)),
    changes: most(statuses.map(({ revision }) => revision)),
    reads: sum(statuses.map(({ operations }) => operations?.activity.reads)),
    writes: sum(statuses.map(({ operations }) => operations?.activity.writes)),
    requests: sum(metrics.map(({ requests }) => requests)),
    errors: sum(metrics.map(errorsIn)),
    diskMs: most(statuses.map(({ vitals }) => vitals?.diskSyncP99Ms)),
    loopMs: most(statuses.map(({ vitals }) => vitals?.loopDelay.p99Ms)),
    leaderChanges: most(statuses.map(({ operations }) => operations?.leadership.changesLastHour)),
  }
  const known = Object.entries(figures).filter(([, value]) => Number.isFinite(value))
  return Object.fromEntries(known) as unknown as Figures
}

/** Replies with 5xx, refusals of the gateway itself, and replies that broke off. */
export function errorsIn({ replies, refusals, broken }: GatewayMetrics): number {
  return Object.values(refusals).reduce((total, count) => total + count, replies['5xx'] + broken)
}

/** Whatever has registered as a gateway may have answered. */
function metricsIn(stats: unknown): GatewayMetrics | undefined {
  const metrics = (stats as { readonly metrics?: Partial<GatewayMetrics> } | null)?.metrics
  const isWhole = metrics?.replies !== undefined && metrics.refusals !== undefined
  return isWhole ? (metrics as GatewayMetrics) : undefined
}

function most(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined)
  return known.length === 0 ? undefined : Math.max(...known)
}

/** `undefined` when some part of it is not known: a sum that lacks a part is not the sum. */
function sum(values: readonly (number | undefined)[]): number | undefined {
  if (values.length === 0 || values.includes(undefined)) return undefined
  return values.reduce<number>((total, value) => total + (value ?? 0), 0)
}
