import { invalidArgument } from '../../core/contracts/errors.ts'

/** The schema and notification channels of a PostgreSQL store. */
export interface Place {
  /** The name of the schema, as given. */
  readonly name: string
  /** The schema name as a quoted SQL identifier. */
  readonly schema: string
  /** The `LISTEN` channel for store changes. */
  readonly channel: string
  /** The `LISTEN` channel for client broadcasts. */
  readonly broadcasts: string
}

export const defaultSchema = 'althing'

/** Derives the quoted name and the channels. Throws `invalid-argument` for a bad schema name. */
export function placeOf(name: string): Place {
  if (!/^[a-z_][a-z0-9_]{0,40}$/.test(name) || name.startsWith('pg_'))
    throw invalidArgument(
      'schema',
      name,
      'a name of lower-case letters, digits and _, at most 41 of them, not beginning with pg_',
    )
  return { name, schema: `"${name}"`, channel: `althing_${name}`, broadcasts: `althing_${name}_broadcasts` }
}
