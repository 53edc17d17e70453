import type { ClusterView } from '../cluster/cluster-view.ts'
import { type LiveSample, sum } from '../../../server/http/live/live-sample.ts'

/** Combines the members' statuses and the blocks' metrics into one sample for the console's charts. */
export function liveMetricsOf({ members, at }: ClusterView, blockMetrics: Partial<LiveSample>): LiveSample {
  const statuses = members.flatMap(({ status }) => status ?? [])
  const sample: LiveSample = {
    atMs: at,
    entries: max(statuses.map(({ commitIndex }) => commitIndex)),
    changes: max(statuses.map(({ revision }) => revision)),
    reads: sum(statuses.map(({ operations }) => operations?.activity.reads)),
    writes: sum(statuses.map(({ operations }) => operations?.activity.writes)),
    ...blockMetrics,
    diskMs: max(statuses.map(({ vitals }) => vitals?.diskSyncP99Ms)),
    loopMs: max(statuses.map(({ vitals }) => vitals?.loopDelay.p99Ms)),
    leaderChanges: max(statuses.map(({ operations }) => operations?.leadership.changesLastHour)),
  }
  const known = Object.entries(sample).filter(([, value]) => Number.isFinite(value))
  return Object.fromEntries(known) as unknown as LiveSample
}

function max(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined)
  return known.length === 0 ? undefined : Math.max(...known)
}
