// Derives the store's guarantees from a PostgreSQL server's settings and replication state.
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { type StoreCapabilities, storeLimits } from '../../core/contracts/store.ts'
import { maxSweepMs } from '../polling/upkeep.ts'
import type { Row } from './library.ts'

const oldestVersion = 13

/** Names a storage layer that makes commits durable by itself. Neon's confirms each one as a synchronous standby. */
const storage = `case when to_regproc('pg_catalog.aurora_version') is not null then 'Aurora'
  when current_setting('neon.timeline_id', true) <> '' and current_setting('synchronous_standby_names') = 'walproposer'
    and current_setting('synchronous_commit') not in ('local', 'remote_write') then 'Neon' end`

export const settingsQuery = `select
  current_setting('server_version_num')::int as version,
  current_setting('fsync') = 'on' and current_setting('full_page_writes') = 'on' or storage is not null as syncs, storage,
  current_setting('fsync') as fsync,
  current_setting('full_page_writes') as full_page_writes,
  current_setting('synchronous_commit') as commit,
  current_setting('synchronous_standby_names') as standbys,
  current_setting('transaction_isolation') as isolation,
  pg_backend_pid() as pid,
  pg_is_in_recovery() as standby from (select ${storage} as storage) found`

/** A replication slot counts as a standby, which may be away. Backups and logical subscribers are never promoted. */
export const replicationQuery = `select exists (select from pg_replication_slots where slot_type = 'physical' and not temporary) or exists (
    select from pg_stat_replication r where application_name not in ('pg_basebackup', 'pg_receivewal')
      and not exists (select from pg_replication_slots where active_pid = r.pid and slot_type = 'logical')
  ) as replicates, (select count(*) from pg_stat_replication where sync_state in ('async', 'potential')) as lagging`

export const asynchronousStandby = {
  message:
    'PostgreSQL has an asynchronous standby: a failover can lose acknowledged writes, and ends all locks',
  advice: 'set synchronous_standby_names and synchronous_commit = on, or never promote the standby',
}

/** Whether a standby that lacks acknowledged commits could be promoted. */
export function mayLoseCommits({ replicates, standbys, commit }: Row): boolean {
  return standbys === '' ? replicates === true : commit === 'local'
}

/** A PostgreSQL index entry has at most 2,704 bytes. */
export const limits = { ...storeLimits, keyBytesMax: 2_048 } as const

/** Returns the server's guarantees. Throws `incompatible-peer` if the engine would be incorrect on this server. */
export function capabilitiesOf(settings: Row | undefined): StoreCapabilities {
  const version = Number(settings?.version)
  if (!(version >= oldestVersion * 10_000)) {
    throw unfit(`its version is ${version / 10_000}, but at least ${oldestVersion} is needed`)
  }
  if (settings?.isolation !== 'read committed') {
    throw unfit(
      `default_transaction_isolation is ${String(settings?.isolation)} here, but the engine works with 'read committed' (its writers queue by a lock): set that for the role, or for the pool`,
    )
  }
  const isLossy = mayLoseCommits(settings)
  return {
    linearizable: !isLossy,
    durability: durabilityOf(settings),
    leaseSurvivesFailover: !isLossy,
    timeAuthority: 'server',
    leaseExpiryResolutionMs: 2 * maxSweepMs,
    // A server that loses acknowledged writes reuses their revisions.
    fencing: durabilityOf(settings) !== 'memory',
    watchResume: true,
    exactlyOnce: true,
    limits,
    // A standby alone stops no block: it may be a read replica that is never promoted.
    ...(isLossy && { bestEffort: ['*'] }),
    // Unlike on Redis, syncing is the default. Whoever turned it off, usually for tests, has chosen the risk.
    ...(settings.syncs !== true && {
      bestEffort: ['store', 'queue', 'cache', ...(isLossy ? ['config'] : [])],
      remedy: remedyOf(settings),
    }),
  }
}

function remedyOf(settings: Row): string {
  const off = ['fsync', 'full_page_writes'].filter((name) => settings[name] !== 'on')
  return `set ${off.map((name) => `${name} = on`).join(' and ')} in PostgreSQL`
}

/**
 * Where a commit is when it is acknowledged. Each command overrides `synchronous_commit = off`, so that counts as
 * `on`. With `remote_write` and `local`, a commit does not wait for a standby's disk.
 */
function durabilityOf(settings: Row): StoreCapabilities['durability'] {
  if (settings.syncs !== true) return 'memory'
  if (typeof settings.storage === 'string') return 'quorum-disk'
  const waitsForStandby = ['on', 'off', 'remote_apply'].includes(String(settings.commit))
  return settings.standbys !== '' && waitsForStandby ? 'quorum-disk' : 'disk'
}

function unfit(why: string): AlthingError {
  return refusal('incompatible-peer', `this PostgreSQL server cannot host a store: ${why}`)
}
