import type { RenewalSource } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { Calls } from '../polling/calls.ts'
import { LeaseCalls } from '../polling/lease-calls.ts'
import { renewalThread, renewalOf } from '../renewal.ts'
import { outliveBrokenConnections } from './kept-connections.ts'
import { loadPostgresLibrary, type PostgresConfig, withHiddenFields } from './library.ts'
import { openPool, type PostgresSource } from './open-pool.ts'
import type { CheckedOptions } from './options.ts'
import type { Place } from './place.ts'
import { PostgresCommands } from './postgres-commands.ts'
import { PostgresConnection } from './postgres-connection.ts'

/** The data with which the thread that renews leases connects to PostgreSQL. */
export interface RenewalEngine {
  readonly source: PostgresSource
  /** The defaults of `pg`, since the thread loads its own copy of the package. */
  readonly defaults: PostgresConfig
  readonly place: Place
  readonly timeoutMs: number
  readonly usesNames: boolean
}

async function connectLeaseStore(
  world: World,
  engine: RenewalEngine,
  closing?: AbortSignal,
): Promise<LeaseCalls> {
  const { source, place, timeoutMs, usesNames } = engine
  Object.assign((await loadPostgresLibrary()).defaults, engine.defaults)
  const pool = await openPool({ ...source, config: { ...source.config, max: 1 } })
  outliveBrokenConnections(pool, () => {})
  const connection = new PostgresConnection({ world, pool, place, usesNames, release: () => pool.end() })
  const calls = new Calls(world, connection, timeoutMs)
  closing?.addEventListener('abort', () => {
    calls.close()
    void connection.close()
  })
  return new LeaseCalls(calls, new PostgresCommands(calls, place, connection.timeline))
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)

/** Sets up renewals on a thread that connects as the application does. Without a thread, they get their own pool. */
export async function postgresRenewal(
  world: World,
  { source, place, timeoutMs, usesNames }: CheckedOptions,
  closing: AbortSignal,
): Promise<{ readonly renewal?: RenewalSource; readonly leases?: LeaseCalls }> {
  if ('pool' in source) return {}
  const engine = { source, place, timeoutMs, usesNames, defaults: {} }
  const { defaults } = await loadPostgresLibrary()
  const names = ['host', 'port', 'database', 'user', 'password', 'ssl', 'sslnegotiation', 'options']
  const thread = renewalOf(renewalEntry, {
    ...engine,
    source: { ...engine.source, config: withHiddenFields(engine.source.config) },
    defaults: withHiddenFields(Object.fromEntries(names.map((name) => [name, defaults[name]]))),
  } satisfies RenewalEngine)
  if (thread.renewal !== undefined) return thread
  return { leases: await connectLeaseStore(world, engine, closing) }
}
