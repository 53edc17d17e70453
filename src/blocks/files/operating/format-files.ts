import { counted } from '../../../core/base/counted.ts'
import { formatDurationMs } from '../../../core/base/duration.ts'
import { formatColumns, formatTable } from '../../../core/base/format-table.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import type { BlobCapabilities } from '../../../core/contracts/blobs.ts'
import type { BlockSettings, BlocksStatus, ScrubReport } from '../../../core/contracts/block-admin.ts'
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import { shownLocation } from '../../../core/contracts/location.ts'
import type { EntryInfo, FileCheck, FileUsage } from '../file-types.ts'

export function formatEntry(entry: EntryInfo): string {
  const rows = [[entry.kind, entry.path]]
  if (entry.kind === 'file')
    rows.push(
      ['size', counted(entry.size, 'byte')],
      ['modified', formatTime(entry.modifiedMs)],
      ['etag', entry.etag],
    )
  else if (entry.createdMs !== 0) rows.push(['created', formatTime(entry.createdMs)])
  return formatTable(rows)
}

export function formatUsage(path: string, { bytes, names, quota }: FileUsage): string {
  const ofBytes = quota?.bytes === undefined ? '' : ` (quota ${formatBytes(quota.bytes)})`
  const ofNames = quota?.names === undefined ? '' : ` (quota ${quota.names})`
  return textLines([`${path} holds ${formatBytes(bytes)}${ofBytes} and ${counted(names, 'name')}${ofNames}`])
}

interface Storage {
  readonly durability?: BlobCapabilities['durability'] | undefined
  readonly cluster?: BlocksStatus | undefined
}

/** `storage` is undefined if the caller may not see it. */
export function formatStorage(storage: Storage | undefined): string {
  if (storage === undefined) return 'only operators see the nodes and their free space\n'
  const { durability, cluster } = storage
  if (durability === undefined) return 'this store has no blob storage: pass one with --blobs\n'
  if (cluster === undefined) return "file contents are not on a cluster's nodes, so free space is not shown\n"
  const { nodes, blocks, bytes, storedBytes, coded } = cluster
  const table = formatColumns(nodes, {
    NODE: 'id',
    ADDRESS: 'address',
    PLACE: shownLocation,
    STATE: 'state',
    PIECES: 'pieces',
    USED: ({ usedBytes }) => formatBytes(usedBytes),
    FREE: ({ freeBytes }) => (freeBytes === undefined ? '-' : formatBytes(freeBytes)),
  })
  const ofCoded = coded === 0 ? '' : ` (${coded} erasure-coded)`
  const sizes = `all blobs: ${formatBytes(bytes)} in ${counted(blocks, 'block')}${ofCoded}, stored as ${formatBytes(storedBytes)}`
  return `${textLines([sizes, ...healthOf(cluster)])}\n${table}`
}

export function formatCheck(
  { files, directories, bytes, problems }: FileCheck,
  cluster?: BlocksStatus,
): string {
  const checked = `${counted(files, 'file')}, ${counted(directories, 'directory', 'directories')}, ${formatBytes(bytes)}`
  return textLines([
    ...problems.map(({ path, problem }) => `${path}: ${problem}`),
    ...(cluster === undefined ? [] : healthOf(cluster)),
    `checked ${checked}: ${problems.length === 0 ? 'no damage' : counted(problems.length, 'problem')}`,
  ])
}

function healthOf({ degraded, unreadable, pending, pendingBytes, repairs }: BlocksStatus): string[] {
  const facts = [
    unreadable > 0 && `${counted(unreadable, 'block')} cannot be read`,
    degraded > 0 && `${counted(degraded, 'block')} can be read, but with too few replicas`,
    pending > 0 &&
      `${counted(pending, 'block')} (${formatBytes(pendingBytes)}) to repair, move or encode; ${repairs.length} in progress`,
  ]
  return facts.filter((fact) => fact !== false)
}

export function formatScrub(reports: readonly ScrubReport[]): string {
  return formatTable([
    ['NODE', 'PIECES', 'SIZE', 'DAMAGED'],
    ...reports.map(({ node, checked }) =>
      checked === undefined
        ? [node, '-', '-', 'no answer']
        : [node, checked.pieces, formatBytes(checked.bytes), checked.damaged],
    ),
  ])
}

export function formatSettings(settings: BlockSettings): string {
  return formatTable([
    ['replicas', String(settings.replicas)],
    ['block-size', formatBytes(settings.blockBytes)],
    ['dead-after', formatDurationMs(settings.deadAfterMs)],
    ['repair-rate', `${formatBytes(settings.repairBytesPerSecond)}/s`],
    ['cold-after', settings.coldAfterMs === 0 ? 'never' : formatDurationMs(settings.coldAfterMs)],
    ['scrub-every', formatDurationMs(settings.scrubEveryMs)],
    ['scrub-rate', `${formatBytes(settings.scrubBytesPerSecond)}/s`],
    ['tidy-every', formatDurationMs(settings.tidyEveryMs)],
  ])
}
