// Records the last backup in the default store, so that the cluster can report its age.
import { refusal } from '../../core/contracts/errors.ts'
import { settingsPrefix } from '../../core/model/system-keys.ts'
import type { Plain } from '../operating/operator-calls.ts'
import { SystemStore } from '../node/system-store.ts'
import type { StoreHost } from '../store/store-host.ts'
import type { BackupCallsOptions } from './backup-calls.ts'
import { fieldsOf, optionalFlag, requiredText, requiredWhole } from '../operating/call-fields.ts'

/** The system key that describes the last successful backup. */
export const lastBackupKey = `${settingsPrefix}last-backup`
/** Set while the newest backup is incomplete. Such a backup does not reset the age of the last one. */
export const incompleteBackupKey = `${settingsPrefix}incomplete-backup`

export interface LastBackup {
  /** When the backup was taken, in Unix milliseconds by the leader's clock. */
  readonly atMs: number
  readonly revision: number
  readonly bytes: number
  /** The parts that were left out on purpose, or are stored on other servers. */
  readonly lacks?: string
  /** Whether some of the cluster's data was deliberately left out. */
  readonly isPartial?: boolean
  /** With `isPartial`: when the last full backup was taken, if ever. */
  readonly fullAtMs?: number
}

export type IncompleteBackup = Required<Pick<LastBackup, 'atMs' | 'lacks'>>

export function readIncompleteBackup(host: StoreHost): IncompleteBackup | undefined {
  return new SystemStore(host).get<IncompleteBackup>(incompleteBackupKey)?.value
}

/** Returns `undefined` if no backup was ever taken. `host` must be the default store's. */
export function readLastBackup(host: StoreHost): LastBackup | undefined {
  return new SystemStore(host).get<LastBackup>(lastBackupKey)?.value
}

export function fullBackupAtMs(last: LastBackup | undefined): number | undefined {
  return last?.isPartial === true ? last.fullAtMs : last?.atMs
}

/** Handles `backup.record`. This node must lead the default store. */
export async function recordBackup(
  { world, groups }: Pick<BackupCallsOptions, 'world' | 'groups'>,
  argument: Plain,
): Promise<Plain> {
  const fields = fieldsOf(argument, ['revision', 'bytes', 'lacks', 'isIncomplete', 'isPartial'])
  const host = groups().find(({ group }) => group === 1)?.host
  if (host === undefined) throw refusal('unavailable', 'this node has no replica of the store')
  const atMs = Math.round(world.clock.wallMs())
  const revision = requiredWhole(fields, 'revision')
  const isIncomplete = optionalFlag(fields, 'isIncomplete') === true
  const lacks =
    isIncomplete || fields['lacks'] !== undefined ? requiredText(fields, 'lacks').slice(0, 2_000) : undefined
  const partial =
    optionalFlag(fields, 'isPartial') === true
      ? { isPartial: true, fullAtMs: fullBackupAtMs(readLastBackup(host)) }
      : {}
  const value: LastBackup = { atMs, revision, bytes: requiredWhole(fields, 'bytes'), lacks, ...partial }
  await new SystemStore(host).change([
    { key: incompleteBackupKey, value: isIncomplete ? { atMs, lacks } : undefined },
    ...(isIncomplete ? [] : [{ key: lastBackupKey, value }]),
  ])
  return null
}
