import { type AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { untilReady } from '../until-ready.ts'
import { type ClientFactory, factoryOfClient, factoryOfOptions, type RedisOptions } from './library.ts'
import { withLink } from './link.ts'
import type { CheckedOptions } from './options.ts'
import { redisError } from './redis-errors.ts'
import { assertFit, type KnownSetUp, readSettings, type ServerSettings } from './server-settings.ts'

export interface FoundServer extends KnownSetUp {
  readonly factory: ClientFactory
  /** Absent if the application passed its own client. */
  readonly config?: RedisOptions
  readonly settings: ServerSettings
  /** Why the rest of a Cluster could not be reached, so that only the given node is used. */
  readonly clusterError?: AlthingError
}

/** Asks the given address whether it is a primary, a Sentinel or a node of a Cluster, and finds the primary. */
export async function findServer(world: World, options: CheckedOptions): Promise<FoundServer> {
  const { source, timeoutMs, mayFailOver, statedSyncedAlone } = options
  const connectMs = Math.max(100, Math.round(timeoutMs / 2))
  const primaryOf = (factory: ClientFactory): Promise<FoundServer> =>
    untilReady(world, timeoutMs, redisError, async () => {
      const settings = await withLink(world, factory(), connectMs, readSettings)
      assertFit(settings)
      return { factory, settings, mayFailOver, statedSyncedAlone }
    })
  if ('client' in source) return await primaryOf(factoryOfClient(source.client, connectMs))
  const connectWith = async (config: RedisOptions): Promise<FoundServer> => ({
    ...(await primaryOf(await factoryOfOptions(config, connectMs))),
    config,
  })
  const { config } = source
  if (config['sentinels'] !== undefined) return await connectWith(config)
  const seeds = options.seeds ?? [{ host: config['host'], port: config['port'] }]
  const { settings, login } = await untilReady(world, timeoutMs, redisError, () =>
    Promise.any(seeds.map((seed) => probe(world, { ...config, ...seed, db: 0 }, connectMs))).catch(
      (all: AggregateError) => Promise.reject(all.errors[0] as Error),
    ),
  )
  if (settings.mode === 'sentinel') {
    const name = primaryName(options.master, settings.monitored ?? [])
    const tls = sentinelTls(config['tls'], options.seeds !== undefined)
    const sentinelConfig = { ...config, ...login, ...tls, sentinels: seeds, name, followsSentinels: true }
    return { ...(await connectWith(sentinelConfig)), mayFailOver: true }
  }
  if (options.master !== undefined)
    throw invalidArgument('master', options.master, 'absent: this server is not a Sentinel')
  if (settings.mode === 'cluster') {
    if (Number(config['db'] ?? 0) !== 0)
      throw invalidArgument('database', config['db'], '0 on a Redis Cluster')
    // The other nodes may be forbidden or out of reach. A store on this node works without them.
    return await connectWith({ ...config, clusterNodes: seeds }).catch(
      async (clusterError: AlthingError) => ({ ...(await connectWith(config)), clusterError }),
    )
  }
  if (seeds.length > 1)
    throw invalidArgument('url', `${seeds.length} hosts`, 'one host, or several Sentinels or Cluster nodes')
  return await connectWith(config)
}

/** Reads a server's settings. It also tries without a login, as Sentinels often lack their primary's password. */
async function probe(world: World, config: RedisOptions, connectMs: number) {
  const readFrom = async (given: RedisOptions) =>
    await withLink(world, (await factoryOfOptions(given, connectMs))(), connectMs, readSettings)
  const { username, password, ...anonymous } = config
  try {
    return {
      settings: await readFrom(config),
      login: { sentinelUsername: username, sentinelPassword: password },
    }
  } catch (error) {
    if (redisError(error).code !== 'unauthenticated') throw error
    const settings = await readFrom(anonymous).catch(() => undefined)
    if (settings?.mode !== 'sentinel') throw error
    return { settings, login: {} }
  }
}

/** The TLS options behind Sentinels. A URL sets the Sentinel's host name, which the primary's certificate lacks. */
function sentinelTls(tls: unknown, isFromUrl: boolean): RedisOptions {
  if (tls === undefined) return {}
  return { enableTLSForSentinelMode: true, sentinelTLS: tls, tls: isFromUrl ? {} : tls }
}

function primaryName(wanted: string | undefined, monitored: readonly string[]): string {
  const name = wanted ?? (monitored.length === 1 ? monitored[0] : undefined)
  if (name !== undefined && monitored.includes(name)) return name
  throw invalidArgument(
    'master',
    wanted,
    `given as '?master=NAME', and this Sentinel monitors: ${monitored.join(', ')}`,
  )
}
