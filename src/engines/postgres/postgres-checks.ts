// The checks of `althing doctor` for a PostgreSQL server: replication, durability, privileges and poolers.
import { type CheckServer, noStoreYet, type ServerCheck } from '../server-checks.ts'
import { type PostgresClient, type Row, types } from './library.ts'
import { hasCurrentFunctions } from './migration-sql.ts'
import { withPrimary } from './open-postgres-store.ts'
import { defaultSchema } from './place.ts'
import { unsharedSyncs } from './schema-features.ts'
import { asynchronousStandby, mayLoseCommits } from './server-settings.ts'
import { hasFunction } from './sql/catalog.ts'
import { isDirect } from './timeline.ts'

const factsQuery = (schema: string): string => `select pg_backend_pid() as pid,
  ${hasFunction(schema, 'keep_alive')} and not ${hasCurrentFunctions(schema, 'keep_alive')} as "hasOlderFunctions",
  current_setting('autovacuum') = 'on' as vacuums,
  coalesce(has_schema_privilege(to_regnamespace($1), 'usage'), has_database_privilege(current_database(), 'create')) and not exists (
    select from pg_class c, unnest('{select,insert,update,delete}'::text[]) privilege
    where relnamespace = to_regnamespace($1) and (relkind = 'r' or relname in ('meta', 'leases') and reloptions is null)
      and relname !~ 'migrations$|^althing_' and not has_table_privilege(c.oid, privilege)
  ) as permitted,
  not exists (select from pg_class where relnamespace = to_regnamespace($1) and relname in ('keys', 'meta')) and current_setting('transaction_read_only') = 'off'
    and coalesce(has_schema_privilege(to_regnamespace($1), 'create'), has_database_privilege(current_database(), 'create')) as creates,
  (select bool_or(proname = 'apply_txn') and not bool_or(proname = 'late_batch') from pg_proc where pronamespace = to_regnamespace($1)) as outdated,
  (select string_agg(name, ', ') from (
    select relnamespace::regnamespace::text as name from pg_class
    where relname in ('meta', 'keys', 'leases', 'marks', 'purge') and relnamespace is distinct from to_regnamespace($1)
    group by relnamespace having count(*) = 5 order by relnamespace::regnamespace::text not in ('public', '${defaultSchema}'), 1 limit 10
  ) stores) as others`

export const plugin: CheckServer = (url, world) =>
  withPrimary(world, { url }, async (client, settings, { name, schema }) => {
    const { rows } = await client.query({ text: factsQuery(schema), values: [schema], types })
    const facts: Row = { ...settings, ...rows[0] }
    const checks = [replication(facts), ...risks(facts, client, schema), ...otherStores(facts, name)]
    return facts.creates === true ? [...checks, noStoreYet] : checks
  })

/** Several stores are usually intended. But one in `public` beside the default comes from a URL meant for Prisma. */
function otherStores({ others }: Row, own: string): ServerCheck[] {
  if (typeof others !== 'string') return []
  const message = `this database has other Althing stores: clients of the schema ${own} share no jobs, locks or data with clients of ${others}`
  const stores = [own, ...others.split(', ')]
  if (!stores.includes('public') || !stores.includes(defaultSchema)) return [{ severity: 'ok', message }]
  const advice = 'give all processes of one application the same schema; `althing migrate` moves a store'
  return [{ severity: 'warning', message, advice, isAdvisory: true }]
}

function replication(facts: Row): ServerCheck {
  if (mayLoseCommits(facts)) return { severity: 'warning', ...asynchronousStandby }
  if (typeof facts.refused === 'string')
    return warning(
      `could not check for standbys: ${facts.refused}`,
      'grant select on pg_stat_replication, pg_replication_slots to ROLE',
      { isAdvisory: true },
    )
  if (typeof facts.storage === 'string')
    return { severity: 'ok', message: `${facts.storage}'s storage makes commits durable` }
  const server = `PostgreSQL ${Math.floor(Number(facts.version) / 10_000)}`
  if (facts.standbys === '') return { severity: 'ok', message: `${server} has no standby` }
  if (facts.lagging === 0) return { severity: 'ok', message: `${server} waits for a synchronous standby` }
  return warning(
    'commits wait for only some of the standbys, so a failover to another standby can lose acknowledged writes',
    'in a failover, promote only a synchronous standby',
  )
}

function* risks(facts: Row, client: PostgresClient, schema: string): Generator<ServerCheck> {
  if (facts.permitted !== true)
    yield {
      severity: 'problem',
      message: `this role cannot create or use the tables in ${schema}`,
      advice: `run migratePostgres as the owner, then: grant usage on schema ${schema} to ROLE; grant select, insert, update, delete on all tables in schema ${schema} to ROLE`,
    }
  if (facts.outdated === true) yield { severity: 'warning', ...unsharedSyncs, isAdvisory: true }
  else if (facts.hasOlderFunctions === true)
    yield warning('the schema has outdated functions', 'run `migratePostgres` as the owner of the schema', {
      isAdvisory: true,
    })
  if (facts.syncs !== true)
    yield warning('a PostgreSQL crash can lose commits', 'set fsync and full_page_writes to on', {
      isCause: true,
    })
  if (facts.vacuums !== true)
    yield warning('autovacuum is off, so dead rows are never cleaned up', 'set autovacuum to on')
  if (!isDirect(client, facts.pid))
    yield warning(
      'connections pass through a pooler: with transaction pooling, LISTEN does not work, so watches fall back to polling and the bus cannot subscribe',
      'for the bus, set pool_mode = session or connect directly',
    )
}

function warning(message: string, advice: string, kind?: { isAdvisory?: true; isCause?: true }): ServerCheck {
  return { severity: 'warning', message, advice, ...kind }
}
