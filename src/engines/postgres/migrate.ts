import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { PostgresClient } from './library.ts'
import { types } from './library.ts'
import type { MigrationSeries } from './migrations.ts'
import type { ExplicitMigration } from './options.ts'
import type { Place } from './place.ts'

const insufficientPrivilege = '42501'
/** The name of a table or index, a type or a function is taken. */
const duplicates: readonly unknown[] = ['42P07', '42710', '42723']
/** A lock timeout, and a deadlock. */
const lockFailures: readonly unknown[] = ['55P03', '40P01']
const patchAttempts = 2

/**
 * Brings the tables to the version of this program: each migration that is missing in one transaction, under an advisory lock, so that any number of programs may start at the same time. Without
 * `mayMigrate` it only looks, and rejects with `incompatible-peer` when something is missing; so it does when the tables are of a later program.
 */
export async function migrate(
  client: PostgresClient,
  place: Place,
  series: MigrationSeries,
  mayMigrate: boolean,
  explicit?: ExplicitMigration,
): Promise<void> {
  const isNew = (await applyMissing(client, place, series, mayMigrate)) === 0
  const leave =
    isNew || explicit !== undefined ? `select set_config('althing.may_add_tables', 'on', true);` : ''
  const patch = mayMigrate ? series.patch?.(place.schema, place.channel) : undefined
  if (patch === undefined) return
  for (let attempt = 0; attempt < patchAttempts; attempt++) {
    const state = await run(client, leave + patch).catch(({ code }: { readonly code?: string }) => code)
    if (!lockFailures.includes(state)) return
  }
  if (explicit !== undefined) explicit.wasBlocked = true
}

/** Resolves with the version that it found. */
async function applyMissing(
  client: PostgresClient,
  place: Place,
  { table, migrations, oldestUsable = migrations.length }: MigrationSeries,
  mayMigrate: boolean,
): Promise<number> {
  const newest = migrations.length
  const applied = `${place.schema}.${table}`
  if (await isForeign(client, applied))
    throw nameTaken(place, `the table ${table} belongs to another program`)
  const before = await versionOf(client, applied)
  if (before === newest) return before
  if (before > newest) throw tooNew(place, table, before, newest)
  if (!mayMigrate && before >= oldestUsable) return before
  if (!mayMigrate) throw tooOld(place, table, before, newest)
  await run(client, 'begin isolation level read committed')
  try {
    await run(client, 'set local statement_timeout = 0')
    await run(client, `select pg_advisory_xact_lock(hashtextextended('${place.channel}_migrate', 0))`)
    // Even with `if not exists` this needs a privilege on the database, which the schema's owner may lack.
    const [schema] = await run(client, `select to_regnamespace('${place.schema}') is null as absent`)
    if (schema?.absent === true) await run(client, `create schema if not exists ${place.schema}`)
    await run(
      client,
      `create table if not exists ${applied} (
  version int primary key, name text not null, applied_at timestamptz not null default clock_timestamp()
)`,
    )
    const version = await versionOf(client, applied)
    if (version === 0) await run(client, releaseMark(applied))
    for (const migration of migrations) {
      if (migration.version <= version) continue
      await run(client, migration.sql(place.schema, place.channel))
      await run(
        client,
        `insert into ${applied} (version, name) values (${migration.version}, '${migration.name}')`,
      )
    }
    await run(client, 'commit')
  } catch (error) {
    await run(client, 'rollback').catch(() => {})
    const { code, message } = error as Error & { readonly code?: string }
    if (duplicates.includes(code)) throw nameTaken(place, message)
    if (before < oldestUsable || code !== insufficientPrivilege) throw error
  }
  return before
}

const releaseMark = (table: string): string =>
  `comment on table ${table} is 'Opened by a release of Althing after 0.2'`

/** Whether 0.1 may have been the last release to use the schema. True only once, if this role may change the schema. */
export async function adoptEarlierSchema(
  client: PostgresClient,
  { schema }: Place,
  mayMigrate: boolean,
): Promise<boolean> {
  const table = `${schema}.migrations`
  const [found] = await run(
    client,
    `select pg_has_role(relowner, 'usage') as owned from pg_class
where oid = to_regclass('${table}') and obj_description(oid, 'pg_class') is null and to_regclass('${schema}.job_migrations') is null`,
  )
  // Without the mark, the next open only warns again.
  if (mayMigrate && found?.owned === true) await run(client, releaseMark(table)).catch(() => {})
  return found !== undefined
}

/** 0: there are no tables yet. */
async function versionOf(client: PostgresClient, applied: string): Promise<number> {
  const [there] = await run(client, `select to_regclass('${applied}') is not null as there`)
  if (there?.there !== true) return 0
  const [row] = await run(client, `select coalesce(max(version), 0) as version from ${applied}`)
  return Number(row?.version)
}

/** Many applications have a table named `migrations` too. */
async function isForeign(client: PostgresClient, applied: string): Promise<boolean> {
  const [row] = await run(
    client,
    `select count(*) as columns, count(*) filter (
  where attname in ('name', 'applied_at') or attname = 'version' and atttypid = 'int'::regtype
) as ours from pg_attribute where attrelid = to_regclass('${applied}')`,
  )
  return row?.columns !== 0 && row?.ours !== 3
}

async function run(
  client: PostgresClient,
  text: string,
): Promise<readonly Readonly<Record<string, unknown>>[]> {
  const { rows } = await client.query({ text, types })
  // Several statements in one text have a list of results.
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
