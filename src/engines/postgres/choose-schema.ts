// Chooses the schema that holds the store. One URL must lead to one store, whether a process passes the URL to `open`
// or makes a pool from it.
import { refusal } from '../../core/contracts/errors.ts'
import { type PostgresClient, types } from './library.ts'
import type { CheckedOptions } from './options.ts'
import { defaultSchema, type Place, placeOf } from './place.ts'
import { isServerError } from './postgres-errors.ts'
import { ownClient } from './sql/timeline.ts'

const hasTable = (schema: string, names: string): string =>
  `(select count(*) from pg_class join pg_namespace n on n.oid = relnamespace where nspname = ${schema} and relname in (${names}))`
const hasStore = (schema: string): string => `${hasTable(schema, "'meta', 'keys', 'leases', 'marks'")} = 4`

const schemasQuery = `select ${hasStore('$1')} as "hasNamed", ${hasStore(`'${defaultSchema}'`)} as "hasDefault",
  ${hasTable('$1', "'_prisma_migrations'")} > 0 as "isPrismas"`

/**
 * The default store lists in `poolSchemas` the schemas that its pools' URLs name. A client that opens such a URL
 * itself is refused, and so never begins a second store. The list is in the store's own row of `sessions`.
 */
const unlisted = `client = ${ownClient} and (reply->'poolSchemas' ? $1) is not true`
const listSchema = `update ${defaultSchema}.sessions set reply = reply ||
  jsonb_build_object('poolSchemas', coalesce(reply->'poolSchemas', '[]') || to_jsonb($1::text)) where ${unlisted}`
const listedQuery = `select from ${defaultSchema}.sessions where client = ${ownClient} and reply->'poolSchemas' ? $1`

/**
 * Resolves the `schema` parameter of a URL, which Prisma uses for the application's own tables. `isOfPool` says that
 * the URL is a pool's. An existing store always stays in use. Rejects with `conflict` if the choice would be a guess.
 */
export async function chooseSchema(
  client: PostgresClient,
  { place, urlSchema }: CheckedOptions,
): Promise<Place> {
  if (urlSchema === undefined) return place
  const { name, isOfPool } = urlSchema
  const [found] = (await client.query({ text: schemasQuery, values: [name], types })).rows
  const refuse = (problem: string, remedy: string): never => {
    throw refusal('conflict', `${problem}. ${remedy}`, { field: 'schema', schema: name })
  }
  if (isOfPool && found?.hasNamed === true && found.hasDefault === true)
    refuse(
      `the connectionString has schema=${name}, and both that schema and ${defaultSchema} hold a store`,
      'Choose one for all processes with the option schema, as in open({ pool, schema }). `althing migrate` moves a store',
    )
  if (found?.hasNamed === true) return placeOf(name)
  if (name === 'public') return placeOf(defaultSchema)
  if (found?.hasDefault === true) {
    const query = client.query({ text: isOfPool ? listSchema : listedQuery, values: [name], types })
    const listed = await query.catch((error: unknown) => {
      // The role may be read-only, or the default store may be another application's.
      if (!isServerError(error)) throw error
    })
    if (isOfPool) return placeOf(defaultSchema)
    if (listed?.rows.length === 1)
      refuse(
        `the URL has schema=${name}, but pools with that parameter keep their store in the schema ${defaultSchema}`,
        `Share it with schema=${defaultSchema}, or pass the option schema for a separate store`,
      )
  }
  if (found?.isPrismas === true)
    refuse(
      `the URL has schema=${name}, where a migration of Prisma would drop Althing's tables`,
      'Give Althing a schema of its own, with the URL parameter or the option schema',
    )
  return placeOf(name)
}
