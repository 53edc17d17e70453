// Looks up abandoned statements in `pg_stat_activity`, and cancels those that can be cancelled safely.
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type PostgresClientClass, type PostgresConnection, type PostgresPool, types } from './library.ts'
import { postgresError } from './postgres-errors.ts'

/** A statement that was sent and not answered. */
export interface Unanswered {
  /** The backend process id of the statement's connection. A pooler makes one up. */
  readonly id: number | undefined
  readonly text: string
  readonly ageMs: number
}

/**
 * - `stalled`: its commit waits for a synchronous standby.
 * - `gone`: the server does not run it, or cannot be reached. Retries add no backends, and a failover needs the pool.
 * - `unknown`: the server or pooler is there, but refuses the lookup or does not answer it.
 */
export type BackendState = 'running' | 'stalled' | 'gone' | 'unknown'

const maxInspectMs = 2_500
const markerClass = 0x616c7468

/** A SQL expression that is always true. Until the first commit, its lock identifies the backend behind a pooler. */
export function backendMarker(idParameter: string): string {
  return `pg_try_advisory_xact_lock_shared(${markerClass}, ${idParameter}::int) is not null`
}

/**
 * Cancelling a commit would make it visible without the standby. So this query cancels only statements that wait for
 * a lock, and slow `select`s that have written nothing. Behind a pooler, a statement without its marker could be any
 * slow one with the same text. PostgreSQL has no conditional cancel, so one expression checks and signals, which keeps
 * the gap between them small.
 */
const inspection = `select place, a.wait_event = 'SyncRep' as stalled,
  case when not (is_own and is_same) or a.wait_event = 'SyncRep' then false
    when cardinality(pg_blocking_pids(a.pid)) > 0 then pg_cancel_backend(a.pid)
    when a.backend_xid is null and a.wait_event_type is distinct from 'Lock' and start not like 'call %'
      and a.query_start < now() - interval '1 s' then pg_cancel_backend(a.pid) end
from unnest($2::int[], $3::text[], $4::float8[]) with ordinality sent(id, start, age_ms, place), pg_stat_activity a,
  lateral (select strpos(a.query, start) > 0 as is_same, case when pg_backend_pid() = $1 then a.pid = id
    else (a.pid, id::oid) in (select pid, objid from pg_locks where locktype = 'advisory' and classid = ${markerClass} and objsubid = 2)
    end is true as is_own) found
where a.usename = session_user and a.datname = current_database() and a.pid <> pg_backend_pid()
  and a.state not like 'idle%' and a.wait_event_type is distinct from 'Client'
  and (is_own or pg_backend_pid() is distinct from $1 and is_same and a.query_start < now() - least(age_ms / 2, 1000) * interval '1 ms')`

/** Returns the state of each statement. It connects outside the pool, since the statements may fill the pool. */
export async function inspectBackends(
  world: World,
  pool: PostgresPool,
  statements: readonly Unanswered[],
  signal: AbortSignal,
): Promise<readonly BackendState[]> {
  const { Client, options } = pool as PostgresPool & { readonly Client?: PostgresClientClass }
  const all = (state: BackendState): BackendState[] => statements.map(() => state)
  let states = all('gone')
  if (Client === undefined || options === undefined) return states
  let client: PostgresConnection | undefined
  const inspect = async (): Promise<void> => {
    client = new Client(options)
    await connect(client)
    states = all('unknown')
    states = await statesOn(client, statements)
  }
  const hangUp = (): void => {
    client?.end().catch(() => {})
    // `end` waits for the server, which may be dead.
    client?.connection?.stream?.destroy()
  }
  signal.addEventListener('abort', hangUp)
  const inspecting = inspect().catch((error: unknown) => {
    states = all(postgresError(error).code === 'unavailable' ? 'gone' : 'unknown')
  })
  await settledWithin(world, inspecting, maxInspectMs)
  signal.removeEventListener('abort', hangUp)
  hangUp()
  return states
}

function connect(client: PostgresConnection): Promise<void> {
  return new Promise((resolve, reject) => {
    client.on('error', reject)
    client.on('end', reject)
    client.connect((error) => (error ? reject(error) : resolve()))
  })
}

async function statesOn(
  client: PostgresConnection,
  statements: readonly Unanswered[],
): Promise<BackendState[]> {
  const values = [
    client.processID,
    statements.map(({ id }) => id),
    // The server keeps only the start of a text, and `Timeline` replaces the end of a `call`.
    statements.map(({ text }) => text.slice(0, -'null)'.length).slice(0, 200)),
    statements.map(({ ageMs }) => ageMs),
  ]
  const { rows } = await client.query({ text: inspection, values, types })
  return statements.map((_, i) => {
    const backends = rows.filter(({ place }) => place === i + 1)
    if (backends.length === 0) return 'gone'
    return backends.some(({ stalled }) => stalled === true) ? 'stalled' : 'running'
  })
}
