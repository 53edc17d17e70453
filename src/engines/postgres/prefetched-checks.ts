// A serverless host opens the store at each cold start, and its database may be far away. So one statement fetches
// everything that opening an existing store reads. The usual checks then get their rows from that result.
import { formatLevelKey } from '../../core/contracts/format-level.ts'
import { keyRecordKey } from '../../core/encryption/key-record.ts'
import { alterationsQuery } from './altered-schema.ts'
import { decorated } from '../../core/base/decorated.ts'
import { type PostgresClient, type Row, types } from './library.ts'
import { planQuery, tableQuery } from './migrate.ts'
import { storeSchema } from './migrations.ts'
import { grantsQuery } from './missing-grants.ts'
import type { Place } from './place.ts'
import { isServerError } from './postgres-errors.ts'
import { featuresQuery } from './schema-features.ts'
import { replicationQuery } from './server-settings.ts'

export interface Prefetched {
  /** Answers each of the checks' queries once. After any other statement, it asks the server again. */
  readonly client: PostgresClient
  readonly hasFormatLevel?: boolean
  readonly hasJobTables?: boolean
  readonly isUnencrypted?: boolean
}

/** Returns the plain client if the server refuses any part, as for a schema that does not exist yet. */
export async function prefetchChecks(client: PostgresClient, place: Place): Promise<Prefetched> {
  const { schema } = place
  const queries = [
    replicationQuery,
    alterationsQuery(place),
    tableQuery(place, storeSchema.table),
    planQuery(place, storeSchema, true),
    featuresQuery(place),
    grantsQuery(place),
  ]
  const answers = queries.map(
    (text, i) => `(select coalesce(json_agg(found), '[]') from (${text}) found) as "${i}"`,
  )
  const hasKey = (key: string): string =>
    `exists (select from ${schema}.keys where key = convert_to('${key}', 'UTF8'))`
  const text = `select ${answers.join(',\n')}, to_regclass('${schema}.job_migrations') is not null as jobs,
  ${hasKey(formatLevelKey)} as level, ${hasKey(keyRecordKey)} as encrypted`
  let row: Row
  try {
    row = (await client.query({ text, types })).rows[0] as Row
  } catch (error) {
    if (isServerError(error)) return { client }
    throw error
  }
  const known = new Map(queries.map((each, i) => [each, row[i] as Row[]]))
  const query: PostgresClient['query'] = (config) => {
    const rows = known.get(config.text)
    if (rows === undefined) known.clear()
    else known.delete(config.text)
    return rows === undefined ? client.query(config) : Promise.resolve({ rows })
  }
  return {
    client: decorated(client, { query }),
    hasFormatLevel: row.level === true,
    hasJobTables: row.jobs === true,
    isUnencrypted: row.encrypted === false,
  }
}
