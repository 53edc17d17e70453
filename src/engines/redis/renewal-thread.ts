import type { World } from '../../core/contracts/world.ts'
import { Calls } from '../polling/calls.ts'
import { LeaseCalls } from '../polling/lease-calls.ts'
import { renewalThread } from '../renewal.ts'
import { factoryOfOptions, type RedisOptions } from './library.ts'
import { placeOf } from './place.ts'
import { RedisCommands } from './redis-commands.ts'
import { type Founding, RedisConnection, type ScriptCall } from './redis-connection.ts'

/** The data with which the thread that renews leases connects to Redis. */
export interface RenewalEngine {
  readonly config: RedisOptions
  readonly name: string
  readonly identity: string
  readonly timeoutMs: number
  readonly mayRecreate: boolean
  readonly founding: Founding
}

async function connectLeaseStore(world: World, engine: RenewalEngine): Promise<LeaseCalls> {
  const { config, name, timeoutMs, ...rest } = engine
  const maxSilentMs = timeoutMs / 2
  const factory = await factoryOfOptions(config, maxSilentMs)
  const place = placeOf(name)
  const connection = new RedisConnection({ world, factory, place, maxSilentMs, ...rest })
  const calls = new Calls<ScriptCall, unknown>(world, connection, timeoutMs)
  return new LeaseCalls(calls, new RedisCommands({ calls, place }))
}

export const { renewLeases, renewalEntry } = renewalThread(import.meta.url, connectLeaseStore)
