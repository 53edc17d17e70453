// Formats the output of `althing backup`, `althing backup verify` and `althing restore`.
import { formatBytes } from '../../../core/contracts/byte-size.ts'
import type { BackupGap, BackupGroup, BackupManifest } from '../../../cluster/backup/backup-format.ts'
import type { SavedParts } from '../../../server/backup/block-backup.ts'
import { declaredBackups } from '../../backup/declared-backups.ts'
import type { TlsOptions } from '../../../world/tls-options.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { securityFlags } from '../access/security-flags.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../../protocols/consensus.ts'
import type { TakenBackup, VerifiedGroup } from '../../../server/backup/backup-types.ts'
import { isIncomplete } from '../../../server/backup/report-backup.ts'

export function formatTaken(file: string, taken: TakenBackup): string {
  const { manifest, groups, bytes } = taken
  const head = `${file}: ${formatBytes(bytes)}, from node ${manifest.node} of ${manifest.clusterId}${notes(manifest)}`
  return textLines([head, ...groups.map(groupLine)]) + formatParts(taken) + formatGaps(manifest)
}

const gapHeadings: Readonly<Record<BackupGap['reason'], string>> = {
  unreadable: 'INCOMPLETE. These parts could not be read',
  asked: 'Not in this kind of backup',
  elsewhere: 'Not stored in this cluster, so back up their servers too',
}

export function formatGaps({ lacks = [] }: BackupManifest): string {
  return textLines(
    Object.entries(gapHeadings).flatMap(([why, heading]) => {
      const parts = lacks.filter(({ reason }) => reason === why).map(({ part }) => part)
      return parts.length === 0 ? [] : [`${heading}: ${parts.join(', ')}.`]
    }),
  )
}

/** The exit code is 3 for an incomplete backup, as in restic. */
export function exitCodeOf(manifest: BackupManifest): number {
  return isIncomplete(manifest) ? 3 : 0
}

/** Describes the blocks' data outside the stores, such as messages and blobs. */
export function formatParts(saved: SavedParts, { onlyLacking = false } = {}): string {
  const parts = declaredBackups().map((each) => each.describe(saved))
  return textLines(
    parts.flatMap(({ holds, lacks }) => [
      ...(onlyLacking ? [] : holds),
      ...lacks.map(({ effect }) => effect),
    ]),
  )
}

export function formatVerified(
  file: string,
  manifest: BackupManifest,
  groups: readonly Omit<VerifiedGroup, 'state'>[],
): string {
  const head = `${file}: valid; taken ${formatTime(manifest.takenAtMs)} from node ${manifest.node} of ${manifest.clusterId}${notes(manifest)}`
  return textLines([head, ...groups.map(groupLine)])
}

/** A restored cluster, whose data folders are ready. */
export interface RestoredCluster {
  readonly protocol: ConsensusProtocol
  readonly clusterId: string
  /** In the syntax of `--members`. */
  readonly members: string
  readonly nodes: readonly { readonly id: number; readonly folder: string }[]
  /** This command's TLS settings, which the new cluster is assumed to share. */
  readonly tls: TlsOptions | undefined
}

/** Describes a restored cluster, with the commands that start its members, ready to copy. */
export function formatRestored({ clusterId, protocol, members, nodes, tls }: RestoredCluster): string {
  const needsKeys = protocolCapabilities[protocol].toleratesLiars
  const keyFlags = (folder: string): string =>
    needsKeys ? ` --member-secret ${folder}/member.secret --member-keys "$KEYS"` : ''
  const keygen = [
    `It runs ${protocol}. First make a secret for each member, and set KEYS to all public keys, as 1=KEY,2=KEY,…:`,
    '',
    ...nodes.map(({ folder }) => `  npx althing member keygen ${folder}/member.secret`),
    '',
  ]
  const starts = nodes.map(
    ({ id, folder }) =>
      `  npx althing node --id ${id} --members ${members} --cluster ${clusterId} --data ${folder}${securityFlags(tls)}${keyFlags(folder)}`,
  )
  return textLines([
    `Created the folders of the new cluster ${clusterId}.`,
    ...(needsKeys ? keygen : []),
    needsKeys ? 'Then start its members with:' : `It runs ${protocol}. Start its members with:`,
    '',
    ...starts,
  ])
}

function groupLine({ group, name, revision, keys, leases }: BackupGroup): string {
  return `  group ${group} (${name}): revision ${revision}, ${keys} keys, ${leases} leases`
}

function notes({ withoutAccess, withoutMessages, withoutBlobs, serializable }: BackupManifest): string {
  const access = withoutAccess ? '; without users and tokens' : ''
  const quorum = serializable
    ? '; read from one replica without a quorum: the last writes may be missing'
    : ''
  const blobs = withoutBlobs === true ? '; without blobs and file contents' : ''
  return access + blobs + (withoutMessages === true ? '; without the messages of topics' : '') + quorum
}
