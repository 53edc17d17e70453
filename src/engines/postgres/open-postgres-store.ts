// Opens a store on PostgreSQL: it connects to the primary, migrates the schema, and assembles a `PollingStore`.
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Store } from '../../core/contracts/store.ts'
import { settledWithin, WaitLimit } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { noAdapter } from '../../cluster/client/client-adapters.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import type { EngineAdapters } from '../engine-adapters.ts'
import { Calls } from '../polling/calls.ts'
import { PollingStore, type RenewingStore } from '../polling/polling-store.ts'
import { untilReady } from '../until-ready.ts'
import { checkAlteredSchema } from './altered-schema.ts'
import { chooseSchema } from './choose-schema.ts'
import { outliveBrokenConnections, noConnection } from './kept-connections.ts'
import { type PostgresClient, type PostgresPool, type Row, types } from './library.ts'
import { migrate } from './migrate.ts'
import type { MigrationSeries } from './migration-sql.ts'
import { storeSchema } from './migrations.ts'
import { checkGrants } from './missing-grants.ts'
import { openPool } from './open-pool.ts'
import {
  type CheckedOptions,
  checkOptions,
  type ExplicitMigration,
  type PostgresStoreOptions,
} from './options.ts'
import type { Place } from './place.ts'
import { PostgresCommands } from './postgres-commands.ts'
import { PostgresConnection } from './postgres-connection.ts'
import { isPoolerRefusal, postgresError, standbyError } from './postgres-errors.ts'
import { postgresRenewal } from './renewal-thread.ts'
import { asynchronousStandby, capabilitiesOf, replicationQuery, settingsQuery } from './server-settings.ts'
import { warnOfSettings } from './setting-warnings.ts'
import { SharedPoll } from './shared-poll.ts'
import { isDirect } from './timeline.ts'
import { PostgresNotices } from './postgres-notices.ts'
import { type SchemaFeatures, schemaFeatures, unsharedSyncs } from './schema-features.ts'
import type { EngineControl } from '../../core/contracts/engine-control.ts'
import { sealing } from './sql/sealing.ts'
import { type Prefetched, prefetchChecks } from './prefetched-checks.ts'

export type { PostgresStoreOptions }
/** A store in PostgreSQL; see `docs/engines/postgres.md`. */
export type PostgresStore = RenewingStore

const maxEndMs = 500
const firstSweepMs = 1_000
const minSilenceMs = 10_000
/** An application's pool is often busy while it starts, so opening waits longer than a call. */
const poolWaitTimeouts = 12

/** The PostgreSQL connection and settings that blocks share with their store. */
export interface PostgresAccess {
  readonly world: World
  readonly store: Store
  /**
   * Whether a block's tables must exist on opening: they are then created, or opening fails. If false, jobs
   * are stored as keys until their tables exist, and the tables of topics and blobs are created at the first
   * write.
   */
  readonly needsTables?: boolean
  readonly connection: PostgresConnection
  /** Set behind a pooler, where idle loops poll together. */
  readonly poll?: SharedPoll
  readonly place: Place
  readonly timeoutMs: number
  readonly closing: AbortSignal
  /**
   * Migrates a block's tables once, if the store's options allow it. Resolves with the first row of the query
   * `text`.
   */
  prepare(series: MigrationSeries, text: string): Promise<Row>
}

/** Like `openPostgresStore`, but with the given adapters for the blocks. */
export async function connectPostgres(
  world: World,
  options: PostgresStoreOptions,
  adapters: EngineAdapters,
  migration?: ExplicitMigration,
): Promise<PostgresStore> {
  const store = await withPoolerFallback(options, async (given) => {
    const checked = { ...given, migration }
    const opened = checksSchemaLate(world, checked)
      ? { ...(await poolOf(world, checked)), checked }
      : await openPlacedPool(world, checked)
    return openOn(world, opened, adapters)
  })
  warnOfSettings(world.logger, options)
  return store
}

async function openOn(
  world: World,
  { checked, pool, release: releasePool }: PlacedPool,
  adapters: EngineAdapters,
): Promise<PostgresStore> {
  const { postgresJobs, postgresLog, postgresBlobs } = adapters
  const closing = sharedAbortController()
  const release = (): Promise<void> => {
    closing.abort()
    return releasePool()
  }
  const { source, place, timeoutMs, history } = checked
  const connection = new PostgresConnection({ ...checked, world, pool, release })
  const onPrimary = <T>(work: Work<T>): Promise<T> =>
    untilReady(world, timeoutMs, postgresError, () =>
      closing.signal.aborted
        ? Promise.reject(closedError())
        : withClient(world, pool, checked, work, connection.connect()),
    )
  const prepare = sharedMigrations(world, checked, onPrimary)
  const setUp = setUpWork(world, checked, connection)
  try {
    const { capabilities, host, isPooled, prefetched, ...functions } = await onPrimary(setUp)
    if (!capabilities.linearizable)
      world.logger.log('warn', asynchronousStandby.message, { advice: asynchronousStandby.advice })
    const calls = new Calls(world, connection, timeoutMs)
    const poll = isPooled && functions.sharesSyncs === true ? new SharedPoll(calls, place.schema) : undefined
    const commands = new PostgresCommands(calls, place, connection.timeline, { ...functions, poll })
    if (world.isServerless !== true) await sweepFirst(calls, commands)
    const renewal = await postgresRenewal(world, checked, closing.signal)
    const shared = { world, connection, poll, place, timeoutMs, closing: closing.signal, prepare }
    const openJobs = (): Promise<JobStore> => postgresJobs?.({ ...shared, store }) ?? noAdapter('queues')
    const store: PostgresStore = new PollingStore({
      calls,
      connection,
      commands,
      notices: functions.sharesSyncs === true ? new PostgresNotices(calls, connection, place) : undefined,
      capabilities,
      history,
      control: {
        ...identityControl(calls, commands, connection),
        ...migrationControl(() => ({ ...shared, store }), adapters, onPrimary),
        ...formatControl(() => ({ ...shared, store }), adapters, prefetched),
        openedUnencrypted: prefetched.isUnencrypted === true,
      },
      openJobs,
      openLog: postgresLog && (() => postgresLog({ ...shared, store })),
      openBlobs: postgresBlobs && (() => postgresBlobs({ ...shared, store })),
      serverHosts: host === undefined || host.startsWith('/') ? [] : [host],
      borrowed: 'pool' in source ? { connection: pool, closers: ['end'] } : undefined,
      ...renewal,
    })
    if (('pool' in source || isPooled) && prefetched.hasJobTables !== true)
      await prepareBlocks([openJobs, () => postgresLog?.({ ...shared, store, needsTables: true })])
    return store
  } catch (error) {
    await release()
    throw error
  }
}

type SetUp = Awaited<ReturnType<typeof prepareSchema>> & {
  readonly capabilities: ReturnType<typeof capabilitiesOf>
  readonly host: string | undefined
  readonly isPooled: boolean
  readonly prefetched: Omit<Prefetched, 'client'>
}

/** Returns the first work on a connection: it checks the server, prepares the schema and adopts the timeline. */
function setUpWork(world: World, checked: CheckedOptions, connection: PostgresConnection): Work<SetUp> {
  return async (client, settings) => {
    const { client: checks, ...prefetched } =
      world.isServerless === true ? await prefetchChecks(client, checked.place) : { client }
    if (checks === client && checksSchemaLate(world, checked)) await chooseSchema(client, checked)
    const found = capabilitiesOf(await withReplication(checks, settings, checked))
    const features = await prepareSchema(world, checks, checked)
    await connection.timeline.adopt(client)
    return {
      capabilities: found,
      host: client.host,
      isPooled: !isDirect(client, settings.pid),
      prefetched,
      ...features,
    }
  }
}

function identityControl(
  calls: Calls<never, unknown>,
  commands: PostgresCommands,
  { timeline }: PostgresConnection,
): EngineControl {
  return {
    incarnation: () => calls.repeat({}, (attempt) => commands.incarnation(attempt)),
    hasLost: (revision) => calls.repeat({}, (attempt) => commands.hasLost(revision, attempt)),
    serverRuns: async () => timeline.runs,
  }
}

function migrationControl(
  access: () => PostgresAccess,
  adapters: EngineAdapters,
  onPrimary: (work: Work<unknown>) => Promise<unknown>,
): Pick<EngineControl, 'skipTo' | 'seal'> {
  const openers = { store: adapters.postgresJobs, log: adapters.postgresLog, blobs: adapters.postgresBlobs }
  const run = async (text: string) => void (await onPrimary((client) => client.query({ text })))
  return {
    skipTo: (to) => run(`update ${access().place.schema}.meta set revision = greatest(revision, ${to})`),
    async seal(part, note) {
      // Tables that a client created later would have no seal.
      if (note !== undefined) await (await openers[part]?.({ ...access(), needsTables: true }))?.close()
      await run(sealing(access().place.schema, part, note))
    },
  }
}

function formatControl(
  access: () => PostgresAccess,
  adapters: EngineAdapters,
  { hasFormatLevel }: SetUp['prefetched'],
): EngineControl {
  const open = adapters.postgresRuns?.bind(adapters)
  if (open === undefined) return {}
  const runFormat = () => open(access())
  if (hasFormatLevel === true) return { runFormat }
  return { runFormat, beginAtNewestLevel: async () => await (await runFormat()).beginIfNew() }
}

/** Creates the blocks' tables now, as the application's transactions may later fill the pool. Ignores errors. */
async function prepareBlocks(
  openers: readonly (() => Promise<{ close(): Promise<void> }> | undefined)[],
): Promise<void> {
  for (const open of openers)
    await open()?.then(
      (block) => block.close(),
      () => {},
    )
}

/** Returns `prepare`. Concurrent callers share one migration, and the next caller retries a failed one. */
function sharedMigrations(
  { logger }: World,
  checked: CheckedOptions,
  onPrimary: (work: Work<Row>) => Promise<Row>,
): PostgresAccess['prepare'] {
  const prepared: Record<string, Promise<Row> | undefined> = {}
  return (series, text) =>
    (prepared[series.table] ??= onPrimary(async (client) => {
      await migrate(client, series, { ...checked, logger })
      return (await client.query({ text, types })).rows[0] as Row
    }).catch((error: unknown) => {
      prepared[series.table] = undefined
      throw error
    }))
}

/**
 * Ends expired leases at opening, so that a short-lived process does not find a dead holder's lock. After a server
 * restart the first sweep only extends leases, so a second follows. A serverless client sweeps at its first call.
 */
function sweepFirst(calls: Calls<never, unknown>, commands: PostgresCommands): Promise<void> {
  const sweep = () => commands.endLeases(calls.attempt())
  const swept = sweep().then((nextMs) => (nextMs === 0 ? sweep() : nextMs))
  // The store's upkeep repeats a sweep that fails or waits for a standby, and reports it.
  return settledWithin(calls.world, swept, firstSweepMs)
}

async function prepareSchema(
  world: World,
  client: PostgresClient,
  { place, mayMigrate, migration }: CheckedOptions,
): Promise<SchemaFeatures> {
  await checkAlteredSchema(client, place, mayMigrate)
  await migrate(client, storeSchema, { place, mayMigrate, migration, logger: world.logger })
  const features = await schemaFeatures(client, place)
  if (features.sharesSyncs === true) await checkGrants(client, place)
  else world.logger.log('warn', unsharedSyncs.message, { advice: unsharedSyncs.advice })
  return features
}

/** Opens with our connection settings, and again without them if a pooler refuses those. */
async function withPoolerFallback<T>(
  options: PostgresStoreOptions,
  open: (checked: CheckedOptions) => Promise<T>,
): Promise<T> {
  try {
    return await open(checkOptions(options))
  } catch (error) {
    if (options.pool !== undefined || !isPoolerRefusal(error)) throw error
    return await open(checkOptions(options, true))
  }
}

async function poolOf(
  world: World,
  { source }: CheckedOptions,
): Promise<{ readonly pool: PostgresPool; readonly release: () => Promise<void> }> {
  const logLoss = (error: Error): void => {
    world.logger.log('debug', 'an idle connection to PostgreSQL was lost; a new one is opened when needed', {
      error: error.message,
    })
  }
  if ('pool' in source) {
    const { pool } = source
    const stop = outliveBrokenConnections(pool, logLoss)
    return { pool, release: async () => stop() }
  }
  const pool = await openPool(source)
  outliveBrokenConnections(pool, logLoss)
  // A connection attempt to a silent server ends by itself later, so closing does not wait for it.
  return { pool, release: () => settledWithin(world, pool.end(), maxEndMs) }
}

type PlacedPool = Awaited<ReturnType<typeof poolOf>> & { readonly checked: CheckedOptions }

/** Whether the schema needs no choosing, only a later check. That saves a query in a serverless cold start. */
function checksSchemaLate({ isServerless }: World, { urlSchema }: CheckedOptions): boolean {
  return isServerless === true && urlSchema?.isOfPool === false && urlSchema.name !== 'public'
}

/** Opens the pool, and settles which schema holds the store. */
async function openPlacedPool(world: World, given: CheckedOptions): Promise<PlacedPool> {
  const opened = await poolOf(world, given)
  if (given.urlSchema === undefined) return { ...opened, checked: given }
  try {
    const place = await untilReady(world, given.timeoutMs, postgresError, () =>
      withClient(world, opened.pool, given, (client) => chooseSchema(client, given)),
    )
    return { ...opened, checked: { ...given, place } }
  } catch (error) {
    await opened.release()
    throw error
  }
}

type Work<T> = (client: PostgresClient, settings: Row, place: Place) => Promise<T>

/** Runs `work` on one connection to the primary, without opening the store. */
export function withPrimary<T>(world: World, options: PostgresStoreOptions, work: Work<T>): Promise<T> {
  return withPoolerFallback(options, async (given) => {
    const { checked, pool, release } = await openPlacedPool(world, given)
    const attempt = (): Promise<T> =>
      withClient(world, pool, checked, async (client, settings, place) =>
        work(client, await withReplication(client, settings, checked), place),
      )
    try {
      return await untilReady(world, checked.timeoutMs, postgresError, attempt)
    } finally {
      await release()
    }
  })
}

/** Limits the wait for a connection. By default, an application's exhausted pool keeps a caller waiting forever. */
async function connectWithin(
  world: World,
  pool: PostgresPool,
  limitMs: number,
  connecting: Promise<PostgresClient>,
): Promise<PostgresClient> {
  using limit = new WaitLimit().endAfter(world, limitMs, () =>
    refusal('overloaded', noConnection(pool, limitMs)),
  )
  try {
    return await limit.race(connecting)
  } catch (error) {
    connecting.then((late) => late.release()).catch(() => {})
    throw error
  }
}

/** Runs `work` on one pooled connection, after checking that it leads to a live primary. */
async function withClient<T>(
  world: World,
  pool: PostgresPool,
  checked: CheckedOptions,
  work: Work<T>,
  connecting = pool.connect(),
): Promise<T> {
  const client = await ('pool' in checked.source
    ? connectWithin(world, pool, checked.timeoutMs * poolWaitTimeouts, connecting)
    : connecting)
  const limitMs = Math.max(minSilenceMs, 2 * checked.timeoutMs)
  const limit = new WaitLimit().endAfter(world, limitMs, () =>
    refusal('unavailable', `PostgreSQL gave no answer within ${limitMs} ms`),
  )
  let problem: unknown
  const broken = (): void => {}
  client.on('error', broken)
  try {
    // A migration may take long, but this first query finds a connection that died in the pool.
    const settings = await limit.race(settingsOf(client))
    return await work(client, settings, checked.place)
  } catch (error) {
    problem = error
    throw error
  } finally {
    limit.dispose()
    client.removeListener('error', broken)
    client.release(problem !== undefined)
  }
}

async function settingsOf(client: PostgresClient): Promise<Row> {
  const { rows } = await client.query({ text: settingsQuery, types })
  if (rows[0]?.standby === true) throw standbyError()
  return rows[0] as Row
}

async function withReplication(
  client: PostgresClient,
  settings: Row,
  { source }: CheckedOptions,
): Promise<Row> {
  // Some hosts hide these views.
  const replication = await unlessRefused(client, replicationQuery)
  return { ...settings, ...replication, ...('connectionStrings' in source && { replicates: true }) }
}

/** The query's first row, or the server's refusal in `refused`. */
async function unlessRefused(client: PostgresClient, text: string): Promise<Row> {
  try {
    return (await client.query({ text, types })).rows[0] as Row
  } catch (error) {
    if (postgresError(error).retryable) throw error
    return { refused: postgresError(error).message }
  }
}
