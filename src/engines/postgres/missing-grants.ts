import { refusal } from '../../core/contracts/errors.ts'
import { type PostgresClient, types } from './library.ts'
import type { Place } from './place.ts'
import { canCall } from './sql/catalog.ts'

export function grantsQuery({ schema }: Pick<Place, 'schema'>): string {
  return `select string_agg(distinct relation, ', ') as missing, has_table_privilege('${schema}.keys', 'update') as writes,
  ${canCall(schema, 'grant_views')} as "canGrant"
from (values ('meta', '{select,update}'::text[]), ('leases', '{select,insert,update,delete}'), ('flushed', '{select,insert}'), ('watched_spans', '{select}'))
  needs(relation, privileges), unnest(privileges) privilege
where current_setting('transaction_read_only') = 'off'
  and has_table_privilege('${schema}.keys', privilege) and not has_table_privilege(to_regclass('${schema}.' || relation), privilege)`
}

/** Extends a role's grants on the tables to their views. Refuses a writer that lacks a grant which its calls need. */
export async function checkGrants(client: PostgresClient, { name, schema }: Place): Promise<void> {
  const text = grantsQuery({ schema })
  const read = async () => (await client.query({ text, types })).rows[0] ?? {}
  let found = await read()
  if (found.missing !== null && found.canGrant === true) {
    // A missing standby must not block readers.
    await client.query({
      text: `set local synchronous_commit = local; select ${schema}.grant_views()`,
      types,
    })
    found = await read()
  }
  if (typeof found.missing === 'string' && found.writes === true)
    throw refusal(
      'permission-denied',
      `this role lacks privileges on ${found.missing} in the schema ${name}. As its owner, run: grant select, insert, update, delete on all tables in schema ${schema} to ROLE`,
    )
}
