import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Logger } from '../../core/contracts/world.ts'
import { type PostgresClient, type Row, types } from './library.ts'
import { beginCreation, levelVersionBase, type MigrationSeries, transactionsOf } from './migration-sql.ts'
import { storeSchema } from './migrations.ts'
import type { CheckedOptions } from './options.ts'
import type { Place } from './place.ts'
import { isServerError } from './postgres-errors.ts'
import { hasSharedSyncs } from './sql/shared-syncs.ts'
import { newestFormatLevel } from '../../core/contracts/format-level.ts'

const insufficientPrivilege = '42501'
/** The SQLSTATEs for a table, index, type or function whose name is taken. */
const duplicates: readonly unknown[] = ['42P07', '42710', '42723']
/** The SQLSTATEs of a lock timeout and a deadlock. */
const lockFailures: readonly unknown[] = ['55P03', '40P01']
const updateAttempts = 2
/** Our tables of migrations have `version`, `name` and `applied_at`. */
const ownColumnCount = 3

interface TableState {
  readonly hasTable: boolean
  /** Whether the store has the update that adds flush marks (`sql/flush-marks.ts`). */
  readonly hasMarks: boolean
}

type Options = Pick<CheckedOptions, 'place' | 'mayMigrate' | 'migration'> & { readonly logger: Logger }

/**
 * Applies the due migrations: first those that create tables, and then the optional updates. Any number of processes
 * may do so at once. Rejects with `incompatible-peer` if the tables belong to a newer Althing, or are missing and may
 * not be created.
 */
export async function migrate(
  client: PostgresClient,
  wanted: MigrationSeries,
  options: Options,
): Promise<void> {
  const { place, mayMigrate, migration } = options
  const found = await inspectTable(client, place, wanted.table)
  const { hasMarks } = found
  const series = hasMarks ? wanted : { ...wanted, migrations: wanted.withoutMarks ?? wanted.migrations }
  const { version, newest, transactions } = await planOf(client, place, series, found)
  const isUsable = version >= (series.oldestUsable ?? newest)
  if (!mayMigrate && !isUsable) throw tooOld(place, series.table, version, newest)
  if (!mayMigrate || transactions.length === 0) return
  // New columns would stop a logical subscriber, so usable tables wait for the store's update.
  if (isUsable && version < newest && !hasMarks) return
  try {
    if (version < newest) await create(client, series, place)
  } catch (error) {
    if (isServerError(error) && duplicates.includes(error.code)) throw nameTaken(place, error.message)
    if (isUsable && isServerError(error) && [insufficientPrivilege, ...lockFailures].includes(error.code))
      return
    throw error
  }
  // A new table stops a logical subscriber that lacks it, which also stops replicating the application's tables.
  const isPublished = `exists (select from pg_publication_tables where schemaname = '${place.name}' and tablename = 'meta')`
  const isSafe =
    wanted === storeSchema && !hasMarks && migration === undefined ? `not ${isPublished}` : 'true'
  await update(client, series, options, isSafe)
}

/** A script that does what `migratePostgres` would do now. */
export async function pendingSql(
  client: PostgresClient,
  place: Place,
  series: MigrationSeries,
): Promise<string> {
  const { version, newest, transactions } = await planOf(client, place, series)
  const start = version < newest ? beginCreation(place, series.table) : ''
  return transactions.map((text, i) => `begin;${i === 0 ? start : ''}\n${text}\ncommit;\n\n`).join('')
}

/** The statements that would create the missing tables of a series, for a transaction of the caller's. */
export async function pendingCreation(
  client: PostgresClient,
  place: Place,
  series: MigrationSeries,
): Promise<string> {
  const { version, newest, transactions } = await planOf(client, place, series)
  return version < newest ? beginCreation(place, series.table) + transactions.join('\n') : ''
}

/** A query for the recorded version, and for one column per migration that says whether it is applied. */
export function planQuery(place: Place, { table, migrations }: MigrationSeries, hasTable: boolean): string {
  const all = migrations(place)
  const columns = all.map(({ isApplied }, i) => `${isApplied ?? `${i} < recorded`} as "${i}"`)
  const knownLevels = `${levelVersionBase + 2} and ${levelVersionBase + newestFormatLevel}`
  const recorded = hasTable
    ? `coalesce(max(version), 0) from ${place.schema}.${table} where version not between ${knownLevels}`
    : '0'
  return `select recorded, ${columns.join(', ')} from (select ${recorded}) v(recorded)`
}

async function planOf(
  client: PostgresClient,
  place: Place,
  { table, migrations }: MigrationSeries,
  found?: TableState,
) {
  const { hasTable } = found ?? (await inspectTable(client, place, table))
  const all = migrations(place)
  const newest = all.filter(({ isApplied }) => isApplied === undefined).length
  const [row] = await run(client, planQuery(place, { table, migrations: () => all }, hasTable))
  const version = Number(row?.recorded)
  if (version > newest) throw tooNew(place, table, version, newest)
  const isDue = all.map((_, i) => row?.[i] !== true)
  return { version, newest, transactions: transactionsOf(place, table, all, isDue) }
}

async function create(client: PostgresClient, series: MigrationSeries, place: Place): Promise<void> {
  try {
    await run(client, `begin isolation level read committed; ${beginCreation(place, series.table)}`)
    const { version, newest, transactions } = await planOf(client, place, series)
    await run(client, `${version < newest ? transactions[0] : ''} commit`)
  } catch (error) {
    await run(client, 'rollback').catch(() => {})
    throw error
  }
}

/** Applies the optional migrations. Clients work without them, so a failure is only logged. */
async function update(
  client: PostgresClient,
  series: MigrationSeries,
  options: Options,
  condition: string,
): Promise<void> {
  const { place, migration, logger } = options
  const isOwner = `(select pg_has_role(relowner, 'usage') from pg_class where oid = '${place.schema}.${series.table}'::regclass)`
  const mayUpdate = `${isOwner} and current_setting('transaction_read_only') = 'off' and ${condition}`
  if ((await run(client, `select ${mayUpdate} as holds`))[0]?.holds !== true) return
  // A missing standby must not block readers. The next write waits for these commits too.
  const settings = `set local statement_timeout = 0; set local lock_timeout = '10s'; set local synchronous_commit = local;`
  for (let attempt = 0; attempt < updateAttempts; attempt++) {
    try {
      for (const text of (await planOf(client, place, series)).transactions)
        await run(client, settings + text)
      return
    } catch (error) {
      if (!isServerError(error)) throw error
      if (lockFailures.includes(error.code)) continue
      const advice = 'give all its tables one owner, and run `migratePostgres` as an administrator'
      return logger.log('warn', `could not update the schema ${place.name}`, { error: error.message, advice })
    }
  }
  if (migration !== undefined) migration.wasBlocked = true
}

export function tableQuery(place: Place, table: string): string {
  return `select ${hasSharedSyncs(place.schema)} as marks, count(*) as columns, count(*) filter (
  where attname in ('name', 'applied_at') or attname = 'version' and atttypid = 'int'::regtype
) as ours from pg_attribute where attrelid = to_regclass('${place.schema}.${table}')`
}

/** Checks that the table is ours, since many applications have a table named `migrations` too. */
async function inspectTable(client: PostgresClient, place: Place, table: string): Promise<TableState> {
  const [row] = await run(client, tableQuery(place, table))
  const hasTable = row?.columns !== 0
  if (hasTable && row?.ours !== ownColumnCount)
    throw nameTaken(place, `the table ${table} belongs to another program`)
  return { hasTable, hasMarks: row?.marks === true }
}

async function run(client: PostgresClient, text: string): Promise<readonly Row[]> {
  const { rows } = await client.query({ text, types })
  // A text with several statements gives a list of results, which has no `rows`.
  return rows ?? []
}

function nameTaken({ name }: Place, reason: string): AlthingError {
  return refusal(
    'conflict',
    `cannot create Althing's tables in the schema ${name}: ${reason}. Give Althing a schema of its own, with the URL parameter or option \`schema\``,
    { field: 'schema', schema: name },
  )
}

function tooNew({ name }: Place, table: string, version: number, newest: number): AlthingError {
  return refusal(
    'incompatible-peer',
    `the schema ${name} has version ${version} in its table ${table}, but this program knows those up to ${newest}: use a newer Althing`,
    { version, newest },
  )
}

function tooOld({ name }: Place, table: string, version: number, newest: number): AlthingError {
  return refusal(
    'incompatible-peer',
    `the schema ${name} has version ${version} in its table ${table}, and version ${newest} is needed: run \`migratePostgres\` as a role that may create tables, or open with migrate: true`,
    { version, newest },
  )
}
