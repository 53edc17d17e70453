import type { DiskStall } from './disk-stalls.ts'
import type { Span } from '../tracing/span.ts'
import { diskOf, locking, waitAttributes } from './bottleneck.ts'

/** Whether a span waited for a write to the cluster: a transaction, or taking a lock that nobody held. */
const isWrite = ({ name, attributes }: Span): boolean =>
  attributes['db.system.name'] === 'althing'
    ? attributes['db.operation.name'] === 'txn'
    : locking.test(name) && attributes[waitAttributes.holder] === undefined

/**
 * Adds to the spans of writes how long they waited for disks. A write needs a majority of the nodes, so it waits for
 * the slowest disk of the fastest majority.
 */
export function withDiskWaits(
  spans: readonly Span[],
  stalls: readonly DiskStall[],
  nodes: number,
): readonly Span[] {
  if (stalls.length === 0) return spans
  return spans.map((span) => {
    if (!isWrite(span)) return span
    const waits = new Map<string, number>()
    for (const stall of stalls) {
      const ms = Math.min(stall.endMs, span.startMs + span.durationMs) - Math.max(stall.startMs, span.startMs)
      if (ms > 0) waits.set(stall.node, (waits.get(stall.node) ?? 0) + ms)
    }
    const slowestFirst = [...waits].sort((a, b) => b[1] - a[1])
    // Skip the slowest disks that a majority can do without: one of three, or two of five.
    const [node, ms] = slowestFirst[Math.ceil(nodes / 2) - 1] ?? []
    if (node === undefined || ms === undefined) return span
    const diskAttributes = { [waitAttributes.disk]: Math.round(ms), [diskOf]: node }
    return { ...span, attributes: { ...span.attributes, ...diskAttributes } }
  })
}
