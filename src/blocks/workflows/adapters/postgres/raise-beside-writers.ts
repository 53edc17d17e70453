// Raises a PostgreSQL store's format level while the store is in use. That adds triggers to the table `keys`, and all
// writes queue behind the request for its lock. So this waits for the lock holders first, and keeps each attempt short.
import { formatLevelKey } from '../../../../core/contracts/format-level.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { hexOf } from '../../../../engines/postgres/command-json.ts'
import { type PostgresClient, type Row, types } from '../../../../engines/postgres/library.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { isServerError, postgresError } from '../../../../engines/postgres/postgres-errors.ts'
import { translatedError } from '../../../../engines/translated-error.ts'
import type { RaiseOutcome } from '../../storage/run-tables.ts'
import { dataTables } from './sql/tables.ts'

/** The longest that one attempt holds up writes. */
const attemptMs = 600
const retryPauseMs = 2_000
const pollMs = 100
const timeoutMs = 30_000
/** The SQLSTATEs of a statement timeout, a lock timeout and a deadlock. */
const lockFailures: readonly unknown[] = ['57014', '55P03', '40P01']
/** The lock mode of a vacuum. We need not wait for it: an autovacuum stops when another process wants the lock. */
const vacuuming = 'ShareUpdateExclusiveLock'

/** Only the last statement blocks writes. The deletes remove rows left behind by restoring a dump of level 1. */
const raiseSql = (schema: string): string => `
set local statement_timeout = 0; set local lock_timeout = '3s';
lock table ${schema}.keys in share update exclusive mode;
${dataTables.map((table) => `delete from ${schema}.${table} where not exists (select from ${schema}.keys where key = decode('${hexOf(formatLevelKey)}', 'hex'));`).join('\n')}
set local statement_timeout = ${attemptMs};
select ${schema}.raise_format_level(false) as outcome;`

const lockHoldersSql = (schema: string): string => `
select distinct l.virtualtransaction as id, l.pid, l.mode, c.relname from pg_locks l join pg_class c on c.oid = l.relation
where l.granted and l.database = (select oid from pg_database where datname = current_database())
  and c.relnamespace = to_regnamespace('${schema}') and c.relname = any('{keys,migrations,${dataTables.join()}}')
  and l.mode not in ('AccessShareLock', 'RowShareLock', 'SIReadLock')`

/** Rejects with `timeout` if the tables stay locked. With `rehearsal`, it runs that SQL first, and rolls all back. */
export async function raiseBesideWriters(
  access: PostgresAccess,
  rehearsal?: (client: PostgresClient) => Promise<string>,
): Promise<RaiseOutcome> {
  const { world, place, closing } = access
  const endMs = world.clock.monotonicMs() + timeoutMs
  const readLocks = () => onConnection(access, (client) => rowsOf(client, lockHoldersSql(place.schema)))
  const attempt = async (client: PostgresClient): Promise<RaiseOutcome | undefined> => {
    const [first, end] = rehearsal ? [await rehearsal(client), 'rollback'] : ['', 'commit']
    try {
      // One message, so that a slow link does not prolong the locks.
      const text = `begin isolation level read committed; ${first} ${raiseSql(place.schema)} ${end}`
      return (await rowsOf(client, text)).at(-1)?.outcome as RaiseOutcome
    } catch (error) {
      if (!isServerError(error) || !lockFailures.includes(error.code)) throw error
      return void (await client.query({ text: 'rollback' }))
    }
  }
  for (;;) {
    let awaited = (await readLocks()).filter(({ mode }) => mode !== vacuuming)
    while (awaited.length > 0 && world.clock.monotonicMs() < endMs) {
      await pause(world, pollMs, closing, true)
      const now = await readLocks()
      awaited = awaited.filter(({ id }) => now.some((each) => each.id === id))
    }
    const outcome = awaited.length === 0 ? await onConnection(access, attempt) : undefined
    if (outcome !== undefined) return outcome
    if (world.clock.monotonicMs() >= endMs)
      throw stayedLocked(awaited.length > 0 ? awaited : await readLocks())
    await pause(world, retryPauseMs, closing, true)
  }
}

function stayedLocked(locks: readonly Row[]): Error {
  const named = locks.map(({ pid, relname }) => `process ${String(pid)} holds the table ${String(relname)}`)
  const found = named.length === 0 ? '' : ` (${[...new Set(named)].slice(0, 10).join('; ')})`
  return refusal(
    'timeout',
    `a long transaction has locked the store's tables for ${timeoutMs / 1_000} s${found}. Upgrade when it has ended`,
  )
}

async function onConnection<T>(
  access: PostgresAccess,
  work: (client: PostgresClient) => Promise<T>,
): Promise<T> {
  const ignore = (): void => {}
  let client: PostgresClient | undefined
  let isClean = false
  try {
    access.closing.throwIfAborted()
    client = await access.connection.connect()
    client.on('error', ignore)
    const result = await work(client)
    isClean = true
    return result
  } catch (error) {
    throw translatedError(error, postgresError)
  } finally {
    client?.removeListener('error', ignore)
    client?.release(!isClean)
  }
}

/** Joins the rows of all statements in the text. */
async function rowsOf(client: PostgresClient, text: string): Promise<readonly Row[]> {
  return [await client.query({ text, types })].flat().flatMap(({ rows }) => rows)
}
