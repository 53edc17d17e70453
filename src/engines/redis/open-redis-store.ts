import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { JobStore } from '../../core/contracts/job-store.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { Calls } from '../polling/calls.ts'
import { PollingStore, type RenewingStore } from '../polling/polling-store.ts'
import { renewalOf } from '../renewal.ts'
import { untilReady } from '../until-ready.ts'
import { type ClientFactory, factoryOfClient, factoryOfOptions } from './library.ts'
import { type CheckedOptions, checkOptions, type RedisStoreOptions } from './options.ts'
import { layoutVersion } from './place.ts'
import { RedisCommands } from './redis-commands.ts'
import { RedisConnection } from './redis-connection.ts'
import { redisError } from './redis-errors.ts'
import { type RenewalEngine, renewalEntry } from './renewal-thread.ts'
import {
  assertFit,
  capabilitiesOf,
  type KnownSetUp,
  losesNothing,
  readSettings,
  type ServerSettings,
} from './server-settings.ts'
import { noAdapter } from '../../cluster/client/client-adapters.ts'
import type { EngineAdapters } from '../engine-adapters.ts'

export type { RedisStoreOptions }
/** A store in Redis or Valkey; see `docs/engines/redis.md`. */
export type RedisStore = RenewingStore

/** `openRedisStore` with the given adapters. */
export async function connectRedis(
  world: World,
  options: RedisStoreOptions,
  { redisLog, redisJobs }: EngineAdapters,
): Promise<RedisStore> {
  const checked = checkOptions(options)
  const { place, timeoutMs, history, source } = checked
  const factory = await factoryOf(checked)
  const connect = (mayBeginAnew: boolean): RedisConnection =>
    new RedisConnection({ world, factory, place, silentMsMax: timeoutMs / 2, mayBeginAnew })
  const settings = await settingsOf(world, connect(false), timeoutMs)
  const capabilities = capabilitiesOf(settings, checked)
  const openLog = async (): Promise<Log> => {
    if (redisLog === undefined) return noAdapter('topics')
    const durability =
      capabilities.durability === 'memory' && settings.keepsLog ? 'buffered' : capabilities.durability
    return redisLog({ world, factory, connection: connect(false), timeoutMs, durability })
  }
  const mayBeginAnew = !capabilities.fencing
  const connection = connect(mayBeginAnew)
  try {
    const { layout, epoch } = await untilReady(world, timeoutMs, redisError, () => connection.found())
    if (layout !== layoutVersion) throw ofAnotherProgram(checked, layout)
    const calls = new Calls(world, connection, timeoutMs)
    const inspect = (): Promise<void> => inspectServer(world, connection, capabilities, checked)
    const commands = new RedisCommands({ calls, place, inspect })
    const { identity } = connection
    const renewal =
      'config' in source
        ? renewalOf(renewalEntry, {
            ...{ config: source.config, name: place.name, identity, timeoutMs, mayBeginAnew },
          } satisfies RenewalEngine)
        : {}
    const makeRoom = (): void => {
      commands.isFull = true
      store.makeRoom()
    }
    const openJobs = async (): Promise<JobStore> =>
      await (redisJobs?.({ world, factory, connection, place, timeoutMs, makeRoom }) ?? noAdapter('queues'))
    const store = new PollingStore({
      calls,
      connection,
      commands,
      capabilities,
      history,
      epoch,
      openLog,
      openJobs,
      ...renewal,
    })
    return store
  } catch (error) {
    await connection.close()
    throw error
  }
}

function factoryOf({ source, timeoutMs }: CheckedOptions): Promise<ClientFactory> {
  const connectMs = Math.max(100, Math.round(timeoutMs / 2))
  return 'client' in source
    ? Promise.resolve(factoryOfClient(source.client, connectMs))
    : factoryOfOptions(source.config, connectMs)
}

async function settingsOf(
  world: World,
  connection: RedisConnection,
  timeoutMs: number,
): Promise<ServerSettings> {
  try {
    return await untilReady(world, timeoutMs, redisError, async () => {
      const settings = await readSettings(await connection.link())
      assertFit(settings)
      return settings
    })
  } finally {
    await connection.close()
  }
}

/** Whoever changes the settings of a server under a store in use should know what its programs rely on. */
async function inspectServer(
  world: World,
  connection: RedisConnection,
  capabilities: StoreCapabilities,
  known: KnownSetUp,
): Promise<void> {
  try {
    const settings = await readSettings(await connection.link())
    const isWeaker = capabilities.fencing && !losesNothing(settings, known)
    if (!isWeaker && settings.evictionPolicy === 'noeviction') return
    world.logger.log(
      'error',
      'the server does not keep any more what it kept when the store was opened: acknowledged writes may be lost',
      { store: connection.name, settings },
    )
  } catch {
    // The next look will tell.
  }
}

function ofAnotherProgram({ place }: CheckedOptions, layout: number): AlthingError {
  return refusal(
    'incompatible-peer',
    `the store '${place.name}' has the layout ${layout}, but this program works with ${layoutVersion}`,
    { layout },
  )
}
