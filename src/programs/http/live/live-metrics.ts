import type { ClusterView } from '../cluster/cluster-view.ts'
import { type Figures, sum } from '../../../server/http/live/live-sample.ts'

export function liveMetricsOf({ members, at }: ClusterView, ofBlocks: Partial<Figures>): Figures {
  const statuses = members.flatMap(({ status }) => status ?? [])
  const figures: Figures = {
    atMs: at,
    entries: most(statuses.map(({ commitIndex }) => commitIndex)),
    changes: most(statuses.map(({ revision }) => revision)),
    reads: sum(statuses.map(({ operations }) => operations?.activity.reads)),
    writes: sum(statuses.map(({ operations }) => operations?.activity.writes)),
    ...ofBlocks,
    diskMs: most(statuses.map(({ vitals }) => vitals?.diskSyncP99Ms)),
    loopMs: most(statuses.map(({ vitals }) => vitals?.loopDelay.p99Ms)),
    leaderChanges: most(statuses.map(({ operations }) => operations?.leadership.changesLastHour)),
  }
  const known = Object.entries(figures).filter(([, value]) => Number.isFinite(value))
  return Object.fromEntries(known) as unknown as Figures
}

function most(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined)
  return known.length === 0 ? undefined : Math.max(...known)
}
