// Opens a store on Redis or Valkey: it finds the primary, creates the store if needed, and assembles a `PollingStore`.
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { decorated } from '../../core/base/decorated.ts'
import type { EngineControl } from '../../core/contracts/engine-control.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { World } from '../../core/contracts/world.ts'
import { Calls } from '../polling/calls.ts'
import { PollingStore, type RenewingStore } from '../polling/polling-store.ts'
import { renewalOf } from '../renewal.ts'
import { untilReady } from '../until-ready.ts'
import { findServer, type FoundServer } from './find-server.ts'
import { choosePlace, placed, storeOfKeyPrefix } from './key-prefix.ts'
import { type CheckedOptions, checkOptions, type RedisStoreOptions } from './options.ts'
import { refuseSplit, SplitWatch, unregister } from './other-stores.ts'
import { layoutVersion } from './place.ts'
import { RedisNotices } from './redis-notices.ts'
import { RedisCommands } from './redis-commands.ts'
import { RedisConnection, type ScriptCall } from './redis-connection.ts'
import { redisError } from './redis-errors.ts'
import { RedisPlainKeys } from './redis-plain-keys.ts'
import { type RenewalEngine, renewalEntry } from './renewal-thread.ts'
import { scripts } from './script.ts'
import { serverHostsOf } from './server-hosts.ts'
import { capabilitiesOf, evictedKeys, readSettings, weaknessesOf } from './server-settings.ts'
import { noAdapter } from '../../cluster/client/client-adapters.ts'
import type { EngineAdapters } from '../engine-adapters.ts'
import { withoutBlocks } from '../../core/contracts/store-reserve.ts'

export type { RedisStoreOptions }
/** A store in Redis or Valkey; see `docs/engines/redis.md`. */
export type RedisStore = RenewingStore

/** The partitions of plain keys: enough to spread over a Cluster's nodes, and few enough that calls share batches. */
const clusterPartitions = 64

/** Like `openRedisStore`, but with the given adapters for the blocks. */
export async function connectRedis(
  world: World,
  options: RedisStoreOptions,
  adapters: EngineAdapters,
): Promise<RedisStore> {
  const given = checkOptions(options)
  const server = await findServer(world, given)
  const checked = placed(given, await choosePlace(world, given, server))
  const { place, timeoutMs, plainKeys } = checked
  const { factory, settings, clusterError } = server
  const partitionCount = settings.mode === 'cluster' && clusterError === undefined ? clusterPartitions : 1
  // The layout for a store that does not exist yet. A guarded store notices when the server evicts a part of it.
  const founding = {
    partitions: plainKeys === false ? 0 : partitionCount,
    isGuarded: evictedKeys(settings) === 'all',
  }
  const mayRecreate = !capabilitiesOf(settings, server).fencing
  const connection = new RedisConnection({
    world,
    factory,
    place,
    maxSilentMs: timeoutMs / 2,
    mayRecreate,
    founding,
    hidesInfo: settings.hidesInfo,
  })
  try {
    const found = await untilReady(world, timeoutMs, redisError, async () => {
      if (!checked.isNamed) await refuseSplit(await connection.link(), place.name)
      return await connection.found(plainKeys !== undefined)
    })
    if (found.layout !== layoutVersion) throw wrongLayout(checked, found.layout)
    if (clusterError !== undefined && found.founding.partitions > 1) throw clusterError
    if (founding.isGuarded)
      world.logger.log(
        'warn',
        "Redis may evict the whole store when its memory is full: set 'maxmemory-policy noeviction', or store only disposable data",
        { 'maxmemory-policy': settings.evictionPolicy },
      )
    const split = await watchForSplit(world, checked, connection)
    return storeOn({ world, checked, server, connection, adapters, split }, found)
  } catch (error) {
    await connection.close()
    throw clusterError ?? error
  }
}

/** Warns if the server has another store by accident. A client that sets `prefix` has chosen, and is not warned. */
async function watchForSplit(
  world: World,
  options: CheckedOptions,
  connection: RedisConnection,
): Promise<SplitWatch | undefined> {
  if (options.isNamed) {
    const former = storeOfKeyPrefix(options)
    if (former !== undefined) await unregister(connection, former)
    return undefined
  }
  const split = new SplitWatch(world.logger, options.place.name)
  await split.check(connection)
  return split
}

interface Opening {
  readonly world: World
  readonly checked: CheckedOptions
  readonly server: FoundServer
  readonly connection: RedisConnection
  readonly adapters: EngineAdapters
  readonly split: SplitWatch | undefined
}

function storeOn(
  opening: Opening,
  { epoch, revision, founding }: Awaited<ReturnType<RedisConnection['found']>>,
): RedisStore {
  const { world, checked, server, connection, adapters } = opening
  const { place, timeoutMs, history, keepBytes, source } = checked
  const { factory, settings, config } = server
  const { partitions } = founding
  const capabilities = capabilitiesOf(settings, server)
  const calls = new Calls<ScriptCall, unknown>(world, connection, timeoutMs)
  const { reserveShare = withoutBlocks } = adapters
  const commands = new RedisCommands({
    calls,
    place,
    keepBytes,
    connection,
    reserveShare,
    inspect: () => recheckServer(opening, partitions),
  })
  const engine = { name: place.name, identity: connection.identity, mayRecreate: !capabilities.fencing }
  const renewal =
    config && renewalOf(renewalEntry, { ...engine, config, timeoutMs, founding } satisfies RenewalEngine)
  const makeRoom = (): void => {
    commands.isFull = true
    store.makeRoom()
  }
  const openJobs = async (): Promise<JobStore> => {
    const access = { world, factory, connection, place, timeoutMs, makeRoom, reserveShare }
    const jobs = await (adapters.redisJobs?.(access) ?? noAdapter('queues'))
    if (!founding.isGuarded) return jobs
    return decorated(jobs, { run: () => Promise.reject(evictionError(server, 'jobs')) })
  }
  const database = Number(('client' in source ? source.client.options : config)?.['db'] ?? 0)
  const mayEvict = evictedKeys(settings) !== 'none'
  const plain = { world, connection, timeoutMs, partitions, mayEvict, database, revision, makeRoom }
  const store = new PollingStore({
    calls,
    connection,
    commands,
    notices: new RedisNotices({ world, factory, place, timeoutMs, isCluster: settings.mode === 'cluster' }),
    capabilities,
    history,
    epoch,
    openLog: () => logOn(opening),
    plainKeys: (own) => (partitions === 0 ? undefined : new RedisPlainKeys({ ...plain, store: own })),
    control: controlOf(opening, calls),
    openJobs,
    serverHosts: serverHostsOf(checked),
    // A server's databases share their channels.
    broadcastScope: String(database),
    ...renewal,
  })
  return store
}

function controlOf(
  { world, connection, checked: { timeoutMs } }: Opening,
  calls: Calls<ScriptCall, unknown>,
): EngineControl {
  return {
    serverRuns: runsOf(calls),
    hasLost: async (revision) => {
      const call = () => ({ script: scripts.lost, args: [] })
      const [after, until] = (await calls.repeat({}, (attempt) => calls.run(call, attempt))) as unknown[]
      return revision > Number(after) && revision < Number(until)
    },
    protectTokens: () => void (connection.protectsTokens = true),
    skipTo: (to) => untilReady(world, timeoutMs, redisError, () => connection.skipTo(to)),
    seal: (part, note) => untilReady(world, timeoutMs, redisError, () => connection.seal(part, note)),
  }
}

/** Returns a function that lists the ids of the last eight server processes that this client has seen. */
function runsOf(calls: Calls<ScriptCall, unknown>): () => Promise<readonly string[]> {
  let runs: readonly string[] = []
  const call = () => ({ script: scripts.run, args: [] })
  return async () => {
    const run = String(await calls.repeat({}, (attempt) => calls.run(call, attempt)))
    if (run !== runs.at(-1)) runs = [...runs, run].slice(-8)
    return runs
  }
}

async function logOn(opening: Opening): Promise<Log> {
  const { world, server, checked, adapters, connection: healthSlot } = opening
  const { place, timeoutMs } = checked
  const { factory, settings } = server
  if (adapters.redisLog === undefined) return noAdapter('topics')
  const { durability: storeDurability } = capabilitiesOf(settings, server)
  const durability = storeDurability === 'memory' && settings.keepsLog ? 'buffered' : storeDurability
  const maxSilentMs = timeoutMs / 2
  const connection = new RedisConnection({ world, factory, place, maxSilentMs, mayRecreate: false })
  const log = await adapters.redisLog({ world, factory, connection, timeoutMs, durability, healthSlot })
  if (evictedKeys(settings) === 'none') return log
  return decorated(log, {
    append: () => Promise.reject(evictionError(server, 'messages')),
    // Reads stay open, so that `migrate` and `doctor` work, and consumers can finish older messages.
    read(from, request, call) {
      const message = 'a consumer is waiting for messages, but the server refuses to store any'
      if ((request.waitMs ?? 0) > 0)
        reportFailure(world, message, evictionError(server, 'messages'), { topic: from.topic })
      return log.read(from, request, call)
    },
  })
}

/** Logs an error if the server's settings or the store's layout have changed since the store was opened. */
async function recheckServer(
  { world, checked, server, connection, split }: Opening,
  partitions: number,
): Promise<void> {
  await split?.check(connection)
  const store = connection.name
  try {
    const link = await connection.link()
    const settings = await readSettings(link)
    const isWeaker =
      weaknessesOf(server.settings, server).length === 0 && weaknessesOf(settings, server).length > 0
    const evicted = evictedKeys(settings)
    const evictsDifferently = evicted !== 'none' && evicted !== evictedKeys(server.settings)
    if (isWeaker || evictsDifferently)
      world.logger.log(
        'error',
        'the Redis server is less durable than when the store was opened: acknowledged writes may be lost',
        { store, settings },
      )
    if (Number(await link.command('hget', [checked.place.keys[0] as string, 'partitions'])) !== partitions)
      world.logger.log(
        'error',
        "another client changed this Redis store's plainKeys setting: restart this process, or it will not share caches, rate limits and sessions with the others",
        { store },
      )
  } catch (error) {
    if (!connection.closing.aborted)
      reportFailure(world, "could not check the Redis server's settings", redisError(error))
  }
}

function evictionError({ settings }: FoundServer, what: string): AlthingError {
  return refusal(
    'incompatible-peer',
    `this server may evict ${what} (${settings.evictionPolicy}): set 'maxmemory-policy noeviction'`,
  )
}

function wrongLayout({ place }: CheckedOptions, layout: number): AlthingError {
  return refusal(
    'incompatible-peer',
    `the store '${place.name}' has storage format ${layout}, but this program supports format ${layoutVersion}${layout > layoutVersion ? ': use a newer Althing' : ''}`,
    { layout },
  )
}
