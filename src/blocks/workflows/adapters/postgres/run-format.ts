import { endingWith } from '../../../../core/base/ending-with.ts'
import { ifError, refusal } from '../../../../core/contracts/errors.ts'
import { prefixRange } from '../../../../core/base/bytes.ts'
import { operatorPrefixes } from '../../../../core/contracts/format-level.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { pendingCreation } from '../../../../engines/postgres/migrate.ts'
import type { Place } from '../../../../engines/postgres/place.ts'
import { hasSharedSyncs } from '../../../../engines/postgres/sql/shared-syncs.ts'
import { homeKey } from '../../../queues/adapters/postgres/job-home.ts'
import { jobSchema } from '../../../queues/adapters/postgres/job-schema.ts'
import type { RaiseOutcome, RunFormat } from '../../storage/run-tables.ts'
import { raiseBesideWriters } from './raise-beside-writers.ts'
import { RunCalls } from './run-calls.ts'
import { runSchema } from './run-schema.ts'
import { TableContents } from './table-contents.ts'
import { TableRunStore } from './table-run-store.ts'
import { openPostgresJobs } from '../../../queues/adapters/postgres/postgres-jobs.ts'

/** The publications that the run tables would join when they are created: those of a whole database or schema. */
const publicationsOfNewTables = ({ name, schema }: Place): string => `(
  select string_agg(p.pubname::text, ', ' order by p.pubname) from pg_publication p join pg_publication_tables t using (pubname)
  where t.schemaname = '${name}' and t.tablename = 'keys' and to_regclass('${schema}.${runSchema.table}') is null
    and not exists (select from pg_publication_rel where prpubid = p.oid and prrelid = to_regclass('${schema}.keys')))`

/** Creates the run tables of a PostgreSQL store, and opens them. `beginIfNew` switches an empty store to them. */
export function runFormat(access: PostgresAccess): RunFormat & { beginIfNew(): Promise<void> } {
  const { schema } = access.place
  const select = async (expression: string, values: readonly unknown[] = []): Promise<unknown> => {
    const calls = new RunCalls(access)
    return await endingWith(calls.select(expression, values, { timeoutMs: 30_000 }), () => calls.close())
  }
  const obstacle = async (): Promise<string | undefined> => {
    const facts = `json_build_array(getdatabaseencoding(), ${hasSharedSyncs(schema)})`
    const [encoding, isUpdated] = (await select(facts)) as [string, boolean]
    if (encoding !== 'UTF8')
      return `the tables of workflows need the encoding UTF8, and this database has ${encoding}`
    const hasJobsInKeys = (await access.store.range({ key: homeKey })).kvs.length > 0
    return isUpdated && !hasJobsInKeys
      ? undefined
      : 'the schema is not up to date; run `migratePostgres` first'
  }
  const prepare = async (): Promise<void> => {
    // The functions of the run tables call those of the job tables.
    await (await openPostgresJobs({ ...access, needsTables: true })).close()
    await access.prepare(runSchema, 'select')
  }
  const raise = async (onlyIfNew: boolean): Promise<RaiseOutcome> => {
    const problem = await obstacle()
    if (problem !== undefined) throw refusal('incompatible-peer', problem)
    await prepare()
    if (!onlyIfNew) return await raiseBesideWriters(access)
    return (await select(`${schema}.raise_format_level($1)`, [true])) as RaiseOutcome
  }
  const rehearse = (): Promise<RaiseOutcome> =>
    raiseBesideWriters(access, async (client) => {
      const jobs = await pendingCreation(client, access.place, jobSchema)
      return jobs + (await pendingCreation(client, access.place, runSchema))
    })
  const harm = async (): Promise<string | undefined> => {
    const names = await select(publicationsOfNewTables(access.place))
    if (typeof names !== 'string') return undefined
    return (
      `new tables would join the publication ${names}, and stop each subscriber that lacks them. Create them first with ` +
      '`migratePostgres(world, { url })`, and copy their definitions to the subscribers'
    )
  }
  const beginIfNew = async (): Promise<void> => {
    // A store is new if it has no keys in the gaps between the prefixes that hold its users and settings.
    const skipped = operatorPrefixes.map(prefixRange)
    for (const [i, key] of ['\0', ...skipped.map(({ end }) => end)].entries()) {
      const firstInGap = { key, end: skipped[i]?.key ?? '\u00ff', limit: 1, keysOnly: true, skipCount: true }
      if ((await access.store.range(firstInGap)).kvs.length > 0) return
    }
    await raise(true)
  }
  return {
    ...{ obstacle, harm, prepare, raise, rehearse },
    contents: () => new TableContents(access),
    open: ({ store, world, timeoutMs = access.timeoutMs }, jobs) =>
      new TableRunStore({ ...access, store, world, timeoutMs }, jobs),
    // A role that may not create the tables works on keys, and `doctor` suggests the upgrade.
    beginIfNew: () => beginIfNew().catch(ifError('permission-denied')).catch(ifError('incompatible-peer')),
  }
}
