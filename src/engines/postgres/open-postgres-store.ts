import type { StoreCapabilities } from '../../core/contracts/store.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { Calls } from '../polling/calls.ts'
import { PollingStore, type RenewingStore } from '../polling/polling-store.ts'
import { renewalOf } from '../renewal.ts'
import { untilReady } from '../until-ready.ts'
import { outliveBrokenConnections } from './kept-connections.ts'
import { type PostgresClient, type PostgresPool, types } from './library.ts'
import { migrate } from './migrate.ts'
import { openPool } from './open-pool.ts'
import { type CheckedOptions, checkOptions, type PostgresStoreOptions } from './options.ts'
import { PostgresCommands } from './postgres-commands.ts'
import { PostgresConnection } from './postgres-connection.ts'
import { isOfPooler, postgresError, standbyError } from './postgres-errors.ts'
import { type RenewalEngine, renewalEntry } from './renewal-thread.ts'
import { capabilitiesOf, settingsQuery } from './server-settings.ts'

export type { PostgresStoreOptions }
/** A store in PostgreSQL; see `docs/engines/postgres.md`. */
export type PostgresStore = RenewingStore

const endMsMax = 500

/**
 * Opens a store in a PostgreSQL database: makes or brings up to date its tables, and finds out what the server guarantees. Rejects with `invalid-argument`, `not-found` (the package `pg`,
 * the database), `unavailable`, `unauthenticated`, `permission-denied`, and `incompatible-peer` for a server or tables that it cannot work with.
 */
export async function openPostgresStore(world: World, options: PostgresStoreOptions): Promise<PostgresStore> {
  return await pastPooler(options, (checked) => openOn(world, checked))
}

async function openOn(world: World, checked: CheckedOptions): Promise<PostgresStore> {
  const { pool, release } = await poolOf(world, checked)
  try {
    const capabilities = await prepare(world, pool, checked)
    const { source, place, timeoutMs, usesNames, history } = checked
    const connection = new PostgresConnection({ world, pool, place, usesNames, release })
    const calls = new Calls(world, connection, timeoutMs)
    const commands = new PostgresCommands(calls, place)
    const engine = { source, place, timeoutMs, usesNames }
    const renewal = 'config' in source ? renewalOf(renewalEntry, engine as RenewalEngine) : {}
    return new PollingStore({ calls, connection, commands, capabilities, history, ...renewal })
  } catch (error) {
    await release()
    throw error
  }
}

/** Makes the tables, or brings them up to date, and no more: for a role that may, where the application's may not. Rejects as {@link openPostgresStore}. */
export async function migratePostgres(world: World, options: PostgresStoreOptions): Promise<void> {
  await pastPooler({ ...options, migrate: true }, async (checked) => {
    const { pool, release } = await poolOf(world, checked)
    try {
      await prepare(world, pool, checked)
    } finally {
      await release()
    }
  })
}

/** Where a pooler before the server refuses connections that bring settings: again without them. */
async function pastPooler<T>(
  options: PostgresStoreOptions,
  open: (checked: CheckedOptions) => Promise<T>,
): Promise<T> {
  try {
    return await open(checkOptions(options))
  } catch (error) {
    if (options.pool !== undefined || !isOfPooler(error)) throw error
    return await open(checkOptions(options, true))
  }
}

async function poolOf(
  world: World,
  { source }: CheckedOptions,
): Promise<{ readonly pool: PostgresPool; readonly release: () => Promise<void> }> {
  const noted = (error: Error): void => {
    world.logger.log('debug', 'an idle connection to PostgreSQL was lost', { error: error.message })
  }
  if ('pool' in source) {
    const { pool } = source
    const stop = outliveBrokenConnections(pool, noted)
    return { pool, release: async () => stop() }
  }
  const pool = await openPool(source)
  outliveBrokenConnections(pool, noted)
  // A connection that is being made to a silent server ends by itself, later. Nobody needs to wait for that.
  return { pool, release: () => settledWithin(world, pool.end(), endMsMax) }
}

function prepare(world: World, pool: PostgresPool, checked: CheckedOptions): Promise<StoreCapabilities> {
  return untilReady(world, checked.timeoutMs, postgresError, () => prepareOnce(pool, checked))
}

async function prepareOnce(pool: PostgresPool, checked: CheckedOptions): Promise<StoreCapabilities> {
  const client = await pool.connect()
  let problem: unknown
  const broken = (): void => {}
  client.on('error', broken)
  try {
    const capabilities = await settingsOf(client)
    await migrate(client, checked.place, checked.mayMigrate)
    return capabilities
  } catch (error) {
    problem = error
    throw error
  } finally {
    client.removeListener('error', broken)
    client.release(problem !== undefined)
  }
}

async function settingsOf(client: PostgresClient): Promise<StoreCapabilities> {
  const { rows } = await client.query({ text: settingsQuery, types })
  if (rows[0]?.standby === true) throw standbyError()
  return capabilitiesOf(rows[0])
}
