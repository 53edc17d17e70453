import { formatTable } from '../../../core/base/format-table.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { Migration, MigrationPlan } from '../../migration/migration.ts'
import type { ZooKeeperProgress } from '../../../interop/zookeeper/source/zookeeper-migration.ts'
import type { MigrationProgress, MigrationReport } from '../../../server/migration/cut-over.ts'

/** The messages of `althing migrate` for one kind of source: a store, or ZooKeeper. */
export interface MigrationWording<Step extends string> {
  readonly beginOf: Readonly<Record<Step, string>>
  readonly reached: (reached: Migration['reached']) => string
  readonly report: (report: MigrationReport) => string
}

export const storeWording: MigrationWording<MigrationProgress['step']> = {
  beginOf: {
    copying: 'Copying the keys ...',
    following: 'All keys are copied. Now copying new changes. Press Ctrl-C to stop; nothing is lost.',
    comparing: 'Comparing both stores ...',
    raising: 'Raising the revision of the new store above the old one ...',
  },
  reached: ({ phase, revision }) =>
    `${phase === 'follow' ? 'The new store has caught up to' : 'The copy is not complete. It has reached'} revision ${revision} of the old one.`,
  report: formatReport,
}

export const zooKeeperWording: MigrationWording<ZooKeeperProgress['step']> = {
  beginOf: {
    copying: 'Copying the nodes ...',
    following: 'All nodes are copied. Now copying new changes. Press Ctrl-C to stop; nothing is lost.',
    comparing: 'Comparing both trees ...',
    reconnecting: 'The connection to ZooKeeper is lost. Connecting again ...',
  },
  reached: ({ phase }) => (phase === 'follow' ? 'The nodes are copied.' : 'The copy is not complete.'),
  report: formatTreeReport,
}

export function formatPlan(
  { blocks, topics, jobs, runs, blobs, stays }: MigrationPlan,
  lost: readonly string[],
): string {
  const rows = blocks.map(({ name, keys, expiring, bytes }) => [name, keys, expiring, formatBytes(bytes)])
  return [
    rows.length === 0
      ? 'No keys would move.\n'
      : `Would move:\n${formatTable([['BLOCK', 'KEYS', 'WITH TTL', 'SIZE'], ...rows])}`,
    jobs === undefined ? '' : `Jobs that the cut-over would copy: ${jobs}.\n`,
    runs === undefined ? '' : `Workflow runs that the cut-over would copy: ${runs}.\n`,
    formatList('Topics that would move', topics),
    blobs.count === 0 ? '' : `Blobs that would move: ${blobs.count} (${formatBytes(blobs.bytes)}).\n`,
    formatList('Would stay behind', stays),
    formatLost(lost),
    'This was a dry run. Nothing has changed.\n',
  ].join('')
}

export function formatLost(lost: readonly string[]): string {
  return formatList('Guarantees lost in the move', lost)
}

function formatList(title: string, items: readonly string[]): string {
  return items.length === 0 ? '' : textLines([`${title}:`, ...items.map((item) => `  ${item}`)])
}

function formatReport(report: MigrationReport): string {
  const { keys, bytes, expiring, stayed = [], revision, newRevision, passes, topics, blobs } = report
  const copied = [
    expiring === undefined ? '' : `Keys that were copied with their time to live: ${expiring}.\n`,
    topics === undefined ? '' : `Topics that were copied with their offsets: ${topics}.\n`,
    report.jobs === undefined ? '' : `Jobs that were copied: ${report.jobs}.\n`,
    report.runs === undefined ? '' : `Workflow runs that were copied: ${report.runs}.\n`,
    blobs === undefined ? '' : `Blobs that were copied: ${blobs.count} (${formatBytes(blobs.bytes)}).\n`,
  ]
  return (
    `${keys} keys (${formatBytes(bytes)}) are the same in both stores, verified in comparison pass ${passes}.\n${copied.join('')}` +
    formatList('Stayed behind', stayed) +
    `The old store ended at revision ${revision}; the new one is at ${newRevision}. Now use the new store in your programs.\n`
  )
}

function formatTreeReport({ keys, bytes, leased, revision, newRevision, passes }: MigrationReport): string {
  const lines = [
    `${keys} nodes (${formatBytes(bytes)}) are the same in both trees, verified in comparison pass ${passes}.`,
    ...(leased === 0
      ? []
      : [`${leased} ephemeral nodes were not copied. Their sessions are still open at ZooKeeper.`]),
    'Container and TTL nodes are persistent now: ZooKeeper does not tell clients which they are.',
    `ZooKeeper ended at zxid ${revision}, and the new store is at ${newRevision}. If you use zxids as fencing tokens, reset what checks them.`,
    'Now use the new store in your programs.',
  ]
  return `${lines.join('\n')}\n`
}
