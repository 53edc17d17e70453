import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions, warnOfNoEffect } from '../../core/contracts/known-options.ts'
import type { PostgresStoreOptions } from '../postgres/options.ts'
import type { RedisStoreOptions } from '../redis/options.ts'
import {
  engineKindOf,
  type EngineOptions,
  serverWorld,
  simulatedPlaceOf,
  timeoutMsOf,
} from './open-engine.ts'

/** These URLs only stand for a kind of engine, and must never be dialled. */
export const ownClientUrls = { pool: 'postgres://own-pool', client: 'redis://own-client' }

const poolNames = ['pool', 'schema', 'migrate', 'prepare'] as const
const clientNames = [
  'client',
  'prefix',
  'mayFailOver',
  'iStateThatItSyncsEveryWriteAndNeverFailsOver',
] as const

type Pool = NonNullable<PostgresStoreOptions['pool']>
/** Only the members that identify an `ioredis` client, since its types differ by version. */
interface Client {
  readonly defineCommand: unknown
  readonly duplicate: unknown
}
export type Source =
  | (Pick<PostgresStoreOptions, (typeof poolNames)[number]> & { readonly pool: Pool })
  | (Pick<RedisStoreOptions, Exclude<(typeof clientNames)[number], 'client'>> & { readonly client: Client })
type EngineKind = ReturnType<typeof engineKindOf>

/** Your `pg` pool or `ioredis` client. To name the store, pass `{ pool, schema }` or `{ client, prefix }`. */
export type OwnClient = Pool | Client | Source

/** Finds the engine for the first argument of `open`: a URL, a pool or a client. Throws `invalid-argument`. */
export function engineOf(
  target: string | OwnClient,
  options: EngineOptions,
): { kind: EngineKind; url: string; source: string | Source } {
  if (typeof target !== 'object' || target === null)
    return { kind: engineKindOf(target), url: target, source: target }
  const source = sourceOf(target)
  assertKnownOptions(source, 'pool' in source ? poolNames : clientNames)
  warnOfNoEffect(options, ['tls', 'user', 'password'], 'with your own pool or client')
  const url = 'pool' in source ? ownClientUrls.pool : ownClientUrls.client
  const kind = engineKindOf(url)
  if (simulatedPlaceOf(options) !== undefined) return { kind, url, source }
  const open: EngineKind['open'] = async (_url, given, adapters) => {
    const world = serverWorld({ ...options, ...given })
    const timeoutMs = timeoutMsOf(options)
    if ('pool' in source) {
      const { connectPostgres } = await import('../postgres/open-postgres-store.ts')
      return { world, store: await connectPostgres(world, { ...source, timeoutMs }, adapters) }
    }
    const { connectRedis } = await import('../redis/open-redis-store.ts')
    const client = source.client as unknown as RedisStoreOptions['client']
    return { world, store: await connectRedis(world, { ...source, client, timeoutMs }, adapters) }
  }
  return { kind: { ...kind, open }, url, source }
}

function sourceOf(target: object): Source {
  if (isClient(target)) return { client: target }
  if (isPool(target)) return { pool: target }
  if (isPool(Reflect.get(target, 'pool')) || isClient(Reflect.get(target, 'client'))) return target as Source
  // Do not show the object, since its fields may hold a password.
  throw invalidArgument(
    'url',
    'an object',
    'a URL string, a Pool of package pg, or a client of package ioredis',
  )
}

function isPool(given: unknown): given is Pool {
  return 'idleCount' in Object(given)
}

function isClient(given: unknown): given is Client {
  return 'defineCommand' in Object(given)
}
