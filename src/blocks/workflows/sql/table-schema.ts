// Migration tools drop the tables in `public` that they do not know, so ours go to another schema: their `home`.
// A table that moves leaves a view on the `search_path`. See
// docs/design/postgres.md#joining-the-transactions-of-an-application.
import { maxIdleMsOf } from '../../../core/contracts/idle-transactions.ts'
import { sqlFailureOf, sqlLibraryOf, withoutPlugins } from '../../../core/contracts/sql-transaction.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { SqlDatabase } from './sql-database.ts'

/** The comment on a table that we placed. A pool whose `search_path` names our schema creates tables without it. */
const mark = 'Placed here by Althing'

interface Placement {
  /** What the `search_path` finds: `r` (a table), `v` (a view), `home` (the table in our schema), or null. */
  readonly visible: string | null
  /** Whether this role may use the table in our schema. Null if there is none. */
  readonly usable: boolean | null
  /** Whether this role may create tables in our schema. Null if there is none. */
  readonly writable: boolean | null
  /** The schema in which this connection creates tables. */
  readonly current: string | null
  /** A statement for each privilege on the visible table, unless a view would bypass its row security. */
  readonly grants: string | null
}

/** Creates or moves a PostgreSQL table. Returns its full name, or `undefined` if it belongs on the `search_path`. */
export async function placeTable<Connection>(
  { database, world }: { readonly database: SqlDatabase<Connection>; readonly world: World },
  name: string,
  definition: string,
): Promise<string | undefined> {
  const { schema = 'althing' } = database
  const home = `"${schema}".${name}`
  const isSchemaChosen = database.schema !== undefined
  // A name that the user chose could clash with a table of the store, so by default such a table stays out of our
  // schema.
  const startsAtHome = isSchemaChosen || name.startsWith('althing_')
  const inspect = async (connection: Connection): Promise<Placement> =>
    (await database.query<Placement>(withoutPlugins(connection), inspection(schema, name, isSchemaChosen)))
      .rows[0] as Placement
  // The statements that merge a stray table into ours, move a table home, add its view, or create it.
  const plan = ({ visible, usable, writable, current, grants }: Placement): string[] => {
    const createSchema = writable === null ? [`create schema "${schema}"`] : []
    const createView =
      current === schema ? [] : [`create view ${name} as table ${home}`, ...(grants?.split('\n') ?? [])]
    const marked = (sql: string) => [...createSchema, sql, `comment on table ${home} is '${mark}'`]
    if (visible === 'r' && usable) return [...merge(name, home, definition), ...createView]
    if (visible === 'r' && isSchemaChosen)
      return [...marked(`alter table ${name} set schema "${schema}"`), ...createView]
    if (visible !== null) return []
    if (usable !== null) return startsAtHome ? [] : createView
    return startsAtHome ? marked(`create table ${home} ${definition}`) : []
  }
  const arrange = async (connection: Connection): Promise<void> => {
    await database.query(connection, "select 1 from pg_advisory_xact_lock(hashtext('althing_tables'))")
    // Writers queue behind a statement that waits for the table.
    await database.query(connection, "set local lock_timeout = '2s'")
    for (const sql of plan(await inspect(connection))) await database.query(connection, sql)
  }
  let found = await database.transaction(inspect)
  // A pool with a schema of its own, such as a tenant's, keeps its own tables.
  if (!isSchemaChosen && found.current !== 'public') return undefined
  let failure: unknown
  if (plan(found).length > 0) {
    failure = await database
      .transaction(arrange, { isolation: 'read committed', maxIdleMs: maxIdleMsOf(world) })
      .catch((error: unknown) => error)
    found = await database.transaction(inspect)
  }
  // Our table counts unless another table hides it. If this role may not use it, it counts only if there is no other.
  const isAtHome = found.usable ? found.visible !== 'r' : found.usable === false && found.visible === null
  if (isAtHome) return home
  // A second table would split the rows, and the user has ruled out `public`.
  if (failure !== undefined && (found.usable || (isSchemaChosen && found.visible === null))) throw failure
  const text =
    "migrations may drop a table of Althing; postgres(db, { schema: 'althing' }) lets its owner move it"
  const isAtRisk =
    isSchemaChosen ||
    (startsAtHome && failure !== undefined) ||
    /Drizzle|Prisma/.test(`${sqlLibraryOf(database.source)}`)
  if (isAtRisk && found.visible !== 'v')
    world.logger.log('warn', text, { table: name, error: failure && sqlFailureOf(failure).message })
  return undefined
}

function inspection(schema: string, name: string, isSchemaChosen: boolean): string {
  return `select case when v.oid = h.oid then 'home' else v.relkind::text end as visible, current_schema()::text as current,
  case when h.oid is not null then has_schema_privilege(n.oid, 'usage') and has_table_privilege(h.oid, 'select, insert') end as usable,
  has_schema_privilege(n.oid, 'create') as writable,
  (select string_agg(format('grant %s on ${name} to %s', privilege_type, case grantee when 0 then 'public' else grantee::regrole::text end), chr(10))
    from aclexplode(v.relacl) where not v.relrowsecurity) as grants
from (select) one left join pg_class v on v.oid = to_regclass('${name}') left join pg_namespace n on nspname = '${schema}'
left join pg_class h on h.relnamespace = n.oid and h.relname = lower('${name}')
  and (${isSchemaChosen} or obj_description(h.oid, 'pg_class') = '${mark}') and exists (select from pg_attribute where attrelid = h.oid and attname = 'due_ms')`
}

/** Takes over the rows of a second table on the `search_path`, which was created while there was no view. */
function merge(name: string, home: string, definition: string): string[] {
  const columns = definition.match(/\w+(?= (varchar|text|integer|bigint))/g)?.join(', ')
  const order = definition.includes('serial') ? 'order by seq' : ''
  const copy = `insert into ${home} (${columns}) select ${columns} from ${name} ${order} on conflict do nothing`
  return [`lock table ${name}`, copy, `drop table ${name}`]
}
