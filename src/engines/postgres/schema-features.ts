import { diverged } from '../../core/block/pairing.ts'
import { type PostgresClient, types } from './library.ts'
import type { Place } from './place.ts'
import { canCall } from './sql/catalog.ts'
import { isMixed } from './migrations/older-dump.ts'
import { plainTxnFunction } from './sql/plain-txn.ts'

/** The optional functions that the schema has, and that this role may use. Only the schema's owner installs them. */
export interface SchemaFeatures {
  readonly hasPlainTxn?: boolean
  readonly hasReadPage?: boolean
  readonly hasReadHistory?: boolean
  /** Whether the schema has flush marks, with which the writes of several processes share one disk sync. */
  readonly sharesSyncs?: boolean
}

export function featuresQuery({ schema }: Pick<Place, 'schema'>): string {
  return `select ${canCall(schema, plainTxnFunction)} as "hasPlainTxn", ${canCall(schema, 'read_history')} as "hasReadHistory",
  ${canCall(schema, 'read_page')} as "hasReadPage",
  ${canCall(schema, 'late_batch')} as "sharesSyncs", ${isMixed(schema)} as mixed`
}

export async function schemaFeatures(
  client: PostgresClient,
  { name, schema }: Place,
): Promise<SchemaFeatures> {
  const text = featuresQuery({ schema })
  const { mixed, ...features } = (await client.query({ text, types })).rows[0] ?? {}
  if (mixed !== true) return features
  throw diverged(
    `the schema ${name} mixes two versions, as after \`pg_restore --clean\` of an older dump. Run \`drop schema ${schema} cascade\`, and restore the dump again`,
  )
}

export const unsharedSyncs = {
  message: 'the schema lacks an update, so writes of different processes cannot share disk syncs',
  advice:
    'run `migratePostgres` as the owner of the schema while no dump is running, then restart the clients; logical replication subscribers need the new tables too',
}
