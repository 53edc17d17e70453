// Formats the status of sharded stores as text, for the `althing shards` commands.
import { formatDurationMs } from '../../../core/base/duration.ts'
import { formatTable } from '../../../core/base/format-table.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { CopyStatus, ShardSettings, ShardsStatus, ShardStatus } from '../../../core/contracts/shards.ts'

export function formatStores(stores: readonly ShardsStatus[]): string {
  if (stores.length === 0) return 'there are no sharded stores\n'
  return formatTable([
    ['STORE', 'BY', 'REPLICATION', 'SHARDS', 'KEYS', 'SIZE', 'CALLS/S', ''],
    ...stores.map(({ settings: { name, by, replication }, shards, transfers }) => {
      const sum = (field: 'keys' | 'bytes' | 'callsPerSecond'): number =>
        Math.round(shards.reduce((total, shard) => total + shard[field], 0))
      const notes = new Set([...shards.flatMap(shardNotes), ...transfers.map(({ reason }) => reason)])
      const metrics = [shards.length, sum('keys'), formatBytes(sum('bytes')), sum('callsPerSecond')]
      return [name, by, replication, ...metrics, [...notes].join('; ')]
    }),
  ])
}

export function formatStore({ settings, shards, transfers }: ShardsStatus, nowMs: number): string {
  const shardTable = formatTable([
    ['SHARD', 'HOLDS', 'KEYS', 'SIZE', 'CALLS/S', ''],
    ...shards.map((shard) => {
      const { id, holds, keys, bytes, callsPerSecond, replication } = shard
      const notes = [...(replication === settings.replication ? [] : [replication]), ...shardNotes(shard)]
      return [id, holds, keys, formatBytes(bytes), Math.round(callsPerSecond), notes.join('; ')]
    }),
  ])
  const replicaTable = formatTable([
    ['SHARD', 'NODE', 'PLACE', 'ROLE', 'SERVES', 'STALE READS', ''],
    ...shards.flatMap(({ id, copies }) => copies.map((copy) => [id, ...replicaCells(copy)])),
  ])
  const transferLines = transfers.map(({ reason, from, to, sinceMs }, place) => {
    const age = formatDurationMs(Math.max(1, Math.round((nowMs - sinceMs) / 1_000)) * 1_000)
    return `${reason}: keys ${place === 0 ? 'go' : 'wait to go'} from shard ${from} to shard ${to}, for ${age}`
  })
  return [formatSettings(settings) + textLines(transferLines), shardTable, replicaTable].join('\n')
}

export function formatSettings(settings: ShardSettings): string {
  const { name, by, replication, replicas, onPartition, r, w, minInSync, conflicts } = settings
  const { splitCallsPerSecond, splitBytes, leaderRegion } = settings
  const limits = [
    splitCallsPerSecond > 0 && `${splitCallsPerSecond} calls a second`,
    splitBytes > 0 && formatBytes(splitBytes),
  ].filter(Boolean)
  const facts = [
    `by ${by}`,
    `${replication} with ${replicas} ${replicas === 1 ? 'replica' : 'replicas'}`,
    r !== undefined && `r ${r}, w ${w}`,
    minInSync !== undefined && `at least ${minInSync} in sync`,
    conflicts,
    `in a partition: ${onPartition}`,
    limits.length > 0 && `splits above ${limits.join(' or ')}`,
    leaderRegion !== undefined && `led from ${leaderRegion}`,
  ]
  return textLines([`${name}: ${facts.filter(Boolean).join('; ')}`])
}

function shardNotes({ isHot, isMoving, copies }: ShardStatus): string[] {
  return [
    ...(isHot ? ['hot'] : []),
    ...(isMoving ? ['replicas are moving'] : []),
    ...(copies.some(({ report }) => report === undefined) ? ['replicas do not answer'] : []),
    ...(copies.some(({ report }) => report?.hasQuorum === false) ? ['replicas are cut off'] : []),
  ]
}

function replicaCells({ node, region, zone, report }: CopyStatus): (string | number)[] {
  const place = [region, zone].filter(Boolean).join('/') || '-'
  if (report === undefined) return [node, place, 'does not answer', '-', '-']
  const { checked, stale, behindMsMax } = report.staleness
  const behind = stale === 0 ? '' : `, up to ${formatDurationMs(Math.ceil(behindMsMax))} behind`
  const serves = report.hasQuorum ? report.serves : `${report.serves} (cut off)`
  const counts = (['conflicts', 'tombstones', 'hints'] as const)
    .filter((field) => (report[field] ?? 0) > 0)
    .map((field) => `${field}: ${report[field]}`)
  return [
    node,
    place,
    report.role,
    serves,
    checked === 0 ? '-' : `${stale} of ${checked}${behind}`,
    counts.join('; '),
  ]
}
