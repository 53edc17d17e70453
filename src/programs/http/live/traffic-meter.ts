import type { ClusterView } from '../cluster/cluster-view.ts'

/** The store's activity, as the most advanced member reports it. */
export interface TrafficView {
  /** Revisions a second since the last snapshot, or null in the first. */
  readonly changesPerSecond: number | null
  /** Committed log entries a second, lease and session traffic included. */
  readonly entriesPerSecond: number | null
  readonly revision: number
  readonly keys: number
  readonly leases: number
  /** The sum over all members, like `clients`. */
  readonly watchers: number
  readonly clients: number
}

interface Sample {
  readonly atMs: number
  readonly revision: number
  readonly commitIndex: number
}

/** Computes the console's rates from the difference between two snapshots of the cluster. */
export class TrafficMeter {
  #last: Sample | undefined

  measure(cluster: ClusterView, nowMs: number): TrafficView {
    const statuses = cluster.members.flatMap(({ status }) => status ?? [])
    const [newest] = statuses.toSorted((a, b) => b.revision - a.revision)
    const sample: Sample = {
      atMs: nowMs,
      revision: newest?.revision ?? 0,
      commitIndex: Math.max(0, ...statuses.map(({ commitIndex }) => commitIndex)),
    }
    const last = this.#last
    // If fewer members answered this time, they may all be behind. Such a sample is not kept.
    if (last === undefined || sample.revision >= last.revision) this.#last = sample
    return {
      changesPerSecond: rate(last, sample, 'revision'),
      entriesPerSecond: rate(last, sample, 'commitIndex'),
      revision: sample.revision,
      keys: newest?.keys ?? 0,
      leases: newest?.leases ?? 0,
      watchers: statuses.reduce((sum, { watchers }) => sum + watchers, 0),
      clients: statuses.reduce((sum, { clients }) => sum + clients, 0),
    }
  }
}

function rate(last: Sample | undefined, now: Sample, field: 'revision' | 'commitIndex'): number | null {
  if (last === undefined || now.atMs <= last.atMs) return null
  return (Math.max(0, now[field] - last[field]) * 1_000) / (now.atMs - last.atMs)
}
