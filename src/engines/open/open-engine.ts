// Maps a store's URL to its engine, and opens that with a suitable world.
import { decorated } from '../../core/base/decorated.ts'
import { existsSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { applicationLogger, type ApplicationLogger } from '../../world/application-logger.ts'
import { withFakeableTime } from '../../world/fakeable-time.ts'
import type { RetiredSetting } from '../../core/contracts/retired-setting.ts'
import type { Duration } from '../../core/base/duration.ts'
import { errorText } from '../../core/base/error-text.ts'
import { lateModule } from '../../core/base/late-module.ts'
import { withoutCredentials } from '../../core/base/url-text.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { type AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LocalStoreOptions } from '../local/local-store.ts'
import { expandHome } from '../../world/home-folder.ts'
import { NodeLogger } from '../../world/logger.ts'
import { createNodeWorld, type NodeWorldOptions } from '../../world/node-world.ts'
import { type SimulatedPlace, simulatedPlace } from '../../world/simulated-place.ts'
import { type ClientSecurity, credentialsOf, tlsOf } from './client-security.ts'
import { endpointsIn, parseClusterUrl } from './cluster-url.ts'
import { etcdSecurityOf } from './etcd-security.ts'
import { natsSecurityOf } from './nats-security.ts'
import { noAdapter } from '../../cluster/client/client-adapters.ts'
import { checkCacheBytes } from '../../cluster/state/cache-shares.ts'
import type { EngineAdapters } from '../engine-adapters.ts'
import { breaksSeal, readSeals, sealedError } from '../../core/contracts/seals.ts'
import { thawedTimers } from '../../core/serverless/thawed-timers.ts'

/** Options for connecting to the engine that a URL selects. */
export interface EngineOptions extends ClientSecurity, RetiredSetting {
  /**
   * The clock, network and disk to run on, real or simulated. A custom world has its own TLS settings, so
   * with `althing://` do not also set `secret` or `tls`. Default: this machine.
   */
  readonly world?: World
  /**
   * Your pino, winston or other logger. Work that has failed for good is logged as `error`, with its `Error` in
   * the field `err`. Default: warnings and errors go to stderr as JSON lines.
   */
  readonly logger?: ApplicationLogger
  /** For `althing://` URLs, the expected cluster id. Nodes of other clusters are rejected. Default: any. */
  readonly clusterId?: string
  /** For `althing://` URLs, this process's region. It lets the cluster move shard leaders close to their writers. */
  readonly region?: string
  /** Whether `open` fails if the store is down. If false, calls behave as in an outage meanwhile. Default: true. */
  readonly awaitStore?: boolean
  /** Fails with `not-found` instead of creating a sharded store (`?shards=`) that is missing. Default: false. */
  readonly mustExist?: boolean
  /** For `file:` URLs, the approximate memory for keys, in bytes. More go to disk. Default: 96 MiB. */
  readonly cacheBytes?: number
  /**
   * For `file:` URLs, lets this process use a folder that another process of this machine and user has open. One
   * of them runs the store, and another takes over when it ends. Default false. Without it, and on Windows, a second
   * process fails with `conflict`.
   */
  readonly shared?: boolean
  /** The timeout for calls to a remote store that do not set their own. Default: `'5s'`. */
  readonly timeout?: Duration
}

export interface Engine {
  readonly store: Store
  readonly world: World
}

interface EngineKind {
  /** The URL schemes. The first is the engine's name in OpenTelemetry's conventions. */
  readonly schemes: readonly [string, ...string[]]
  open(url: string, options: EngineOptions, adapters: EngineAdapters): Promise<Engine>
}

/** An engine's module is loaded when it is first opened, since an application usually uses only one. */
const kinds: readonly EngineKind[] = [
  { schemes: ['memory'], open: openLocal },
  { schemes: ['file'], open: openLocal },
  { schemes: ['althing'], open: openCluster },
  externalEngine(['etcd'], async (world, { url, timeoutMs }, options) => {
    const endpoints = endpointsIn(/^etcd:\/\/([^/?#]+)\/?$/.exec(url)?.[1])
    if (endpoints === undefined)
      throw invalidArgument('url', withoutCredentials(url), "'etcd://HOST:PORT,HOST:PORT'")
    const { openEtcdStore } = await import('../etcd/etcd-store.ts')
    return await heedingSeal(await openEtcdStore(world, { endpoints, ...etcdSecurityOf(options), timeoutMs }))
  }),
  externalEngine(['postgresql', 'postgres'], async (world, server, options, adapters) => {
    checkUnusedLogin(world, server.url, options, 'postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full')
    return await (await import('../postgres/open-postgres-store.ts')).connectPostgres(world, server, adapters)
  }),
  externalEngine(['redis', 'rediss', 'valkey', 'valkeys'], async (world, server, options, adapters) => {
    checkUnusedLogin(world, server.url, options, 'rediss://USER:PASSWORD@HOST:PORT')
    return await (await import('../redis/open-redis-store.ts')).connectRedis(world, server, adapters)
  }),
  externalEngine(['nats'], async (world, server, options, adapters) => {
    const { connectNats } = await import('../nats/open-nats-store.ts')
    return await connectNats(world, { ...server, connect: natsSecurityOf(server.url, options) }, adapters)
  }),
]

/** Throws `invalid-argument` unless the URL names an engine. */
export function engineKindOf(url: string): EngineKind {
  const kind = kinds.find(
    ({ schemes }) => typeof url === 'string' && schemes.some((scheme) => url.startsWith(`${scheme}:`)),
  )
  if (kind !== undefined) return { ...kind, open: (...given) => openKind(kind, ...given) }
  if (typeof url === 'string' && isZooKeeperUrl(url))
    throw invalidArgument(
      'url',
      withoutCredentials(url),
      'the URL of a store: ZooKeeper is not a supported engine. Copy its tree with `althing migrate zookeeper://HOST:PORT althing://HOST:PORT`, then open the new store and use `althing.tree`',
    )
  if (typeof url !== 'string' || !isKafkaUrl(url)) throw invalidUrl(url)
  throw invalidArgument(
    'url',
    withoutCredentials(url),
    "the URL of a store: Kafka keeps only topics. Pair it with one, as in open('file:./data', { log: 'kafka://HOST:PORT' })",
  )
}

/** Returns the simulated process that is calling, if any, unless the caller gives its own world. */
export function simulatedPlaceOf({ world }: EngineOptions): SimulatedPlace | undefined {
  return world === undefined ? simulatedPlace() : undefined
}

async function openKind(
  kind: EngineKind,
  url: string,
  options: EngineOptions,
  adapters: EngineAdapters,
): Promise<Engine> {
  const place = simulatedPlaceOf(options)
  if (place === undefined) return await kind.open(url, options, adapters)
  const { world } = place
  if (kind.schemes[0] === 'althing') parseClusterUrl(url)
  // Simulated servers ask for no login.
  const { secret: _secret, tls: _tls, token: _token, user: _user, password: _password, ...rest } = options
  const openOwn = async (own: string): Promise<Store> =>
    (await kind.open(own, { ...rest, world }, adapters)).store
  const settings = { clusterId: options.clusterId, timeoutMs: timeoutMsOf(options) }
  return { world, store: await place.openStore(url, settings, openOwn) }
}

export function isZooKeeperUrl(url: string): boolean {
  return url.startsWith('zookeeper:')
}

export function isKafkaUrl(url: string): boolean {
  return /^kafkas?:/.test(url)
}

/** Returns the world for a client of an external server. */
export function serverWorld(options: EngineOptions & Pick<World, 'isServerless'>): World {
  const { world = quietWorld('.', { logger: options.logger }), isServerless } = options
  return isServerless === true ? { ...world, isServerless, timers: thawedTimers(world) } : world
}

function externalEngine(
  schemes: EngineKind['schemes'],
  openStore: (
    world: World,
    server: { url: string; timeoutMs?: number },
    options: EngineOptions,
    adapters: EngineAdapters,
  ) => Promise<Store>,
): EngineKind {
  return {
    schemes,
    async open(url, options, adapters) {
      const world = serverWorld(options)
      const server = { url, timeoutMs: timeoutMsOf(options) }
      return { world, store: await openStore(world, server, options, adapters) }
    },
  }
}

/** etcd cannot enforce a seal. So a client checks on opening, and before each write until it has found none. */
async function heedingSeal(store: Store): Promise<Store> {
  const seals = await readSeals(store, { consistency: 'serializable' }).catch(() => undefined)
  let isUnsealed = seals !== undefined && seals.store === undefined
  if (isUnsealed) return store
  const txn: Store['txn'] = async (request, options) => {
    if (!isUnsealed && [...(request.then ?? []), ...(request.else ?? [])].some(breaksSeal)) {
      const note = (await readSeals(store)).store
      if (note !== undefined) throw sealedError(note)
      isUnsealed = true
    }
    return await store.txn(request, options)
  }
  return decorated(store, { txn })
}

/** Refuses or warns about login options that the engine ignores: with `tls`, a caller expects encryption. */
function checkUnusedLogin({ logger }: World, url: string, options: ClientSecurity, form: string): void {
  const asksForTls =
    /^(rediss|valkeys):|[?&](tls=true|ssl=(true|1)|sslmode=(?!disable)|ssl(root)?cert=)/.test(url)
  if (options.tls !== undefined && !asksForTls)
    throw invalidArgument(
      'tls',
      'given',
      `absent, because this engine reads TLS settings only from its URL: ${form}`,
    )
  const unused = (['tls', 'user', 'password'] as const).filter((name) => options[name] !== undefined)
  if (unused.length > 0)
    logger.log(
      'warn',
      `ignoring the tls, user and password options, because this engine reads them only from its URL: ${form}`,
      { unused: unused.join(', ') },
    )
}

/** Where `memory:` or `file:` keeps its data. */
export function localPlaceOf(
  url: string,
  { world = simulatedPlace()?.world, logger }: EngineOptions,
): Pick<LocalStoreOptions, 'world' | 'directory'> {
  if (url === 'memory:') return { world: world ?? withFakeableTime(quietWorld('.', { logger })) }
  if (!url.startsWith('file:')) throw invalidUrl(url)
  const folder = folderOf(url)
  // The query would become part of the folder's name, and so begin a second store.
  if (/\?\w+=/.test(url) && !existsSync(folder))
    throw invalidArgument('url', url, "'file:' and a folder, without options after ?; pass those to open()")
  if (world === undefined) return { world: quietWorld(folder, { logger }), directory: 'store' }
  // A simulated disk has no place outside its data folder.
  const isOutside = world.isSimulated === true && /^(?!\.\/)|\.\./.test(folder)
  return { world, directory: join(isOutside ? `_${encodeURIComponent(folder)}` : folder, 'store') }
}

async function openLocal(url: string, options: EngineOptions, adapters: EngineAdapters): Promise<Engine> {
  const place = localPlaceOf(url, options)
  const cacheBytes = options.cacheBytes === undefined ? undefined : checkCacheBytes(options.cacheBytes)
  const { startLocalStore } = await lateModule(() => import('../local/local-store.ts'))
  const { world } = place
  const share = async (store: Store) =>
    await (await import('../local/share-store.ts')).shareStore(store, world, folderOf(url))
  // Another world's disk need not be a folder of this machine.
  const isReachable = url !== 'memory:' && options.world === undefined
  const own = () => startLocalStore({ ...place, cacheBytes }, adapters, isReachable ? share : undefined)
  const { shared = false } = options
  if (typeof shared !== 'boolean') throw invalidArgument('shared', shared, 'true or false')
  // Windows has no socket that only one user can reach.
  if (!shared || !isReachable || process.platform === 'win32') return { store: await own(), world }
  const { openSharedFolder } = await import('../local/shared-folder.ts')
  return { store: await openSharedFolder(world, folderOf(url), own), world }
}

export async function openCluster(
  url: string,
  options: EngineOptions,
  adapters: EngineAdapters,
): Promise<Engine> {
  const { endpoints, group, shards, region = options.region } = parseClusterUrl(url)
  const world = worldOf(options)
  const credentials = credentialsOf(options)
  const { clusterId, mustExist } = options
  const cluster = { endpoints, clusterId, region, timeoutMs: timeoutMsOf(options), credentials }
  if (shards !== undefined) {
    if (options.awaitStore === false) throw invalidArgument('awaitStore', false, 'true for a sharded store')
    const opening = adapters.shardedStore?.(world, { ...cluster, shards, mustExist }, adapters)
    return { store: await (opening ?? noAdapter('shards')), world }
  }
  const { connectCluster } = await lateModule(() => import('../cluster/cluster-store.ts'))
  const store = connectCluster(world, { ...cluster, group }, adapters)
  try {
    if (options.awaitStore !== false) await store.connect()
  } catch (error) {
    await store.close()
    throw error
  }
  return { store, world }
}

function invalidUrl(url: unknown): AlthingError {
  const engines =
    "'memory:', 'file:FOLDER', 'althing://HOST:PORT,HOST:PORT', 'etcd://HOST:PORT,HOST:PORT', 'postgres://USER@HOST:PORT/DATABASE', 'redis://HOST:PORT' or 'nats://HOST:PORT,HOST:PORT'"
  return invalidArgument('url', typeof url === 'string' ? withoutCredentials(url) : url, engines)
}

function worldOf(options: EngineOptions): World {
  const { world, secret, tls } = options
  if (world === undefined) return quietWorld('.', { tls: tlsOf(options), logger: options.logger })
  if (secret === undefined && tls === undefined) return world
  throw invalidArgument(
    'world',
    'given',
    'omitted when `secret` or `tls` is set: a custom world has its own TLS settings',
  )
}

/** Creates an application's world, which logs only warnings and errors. */
export function quietWorld(
  dataFolder: string,
  { logger, ...options }: Pick<NodeWorldOptions, 'keepAlive' | 'tls'> & Pick<EngineOptions, 'logger'> = {},
): World {
  return createNodeWorld({
    ...options,
    dataFolder,
    logger: logger === undefined ? new NodeLogger('warn') : applicationLogger(logger),
  })
}

export function folderOf(url: string): string {
  if (url.startsWith('file://')) {
    try {
      return fileURLToPath(url)
    } catch (cause) {
      throw invalidArgument('url', url, `'file:./FOLDER' or 'file:///FOLDER' (${errorText(cause)})`)
    }
  }
  const path = expandHome(url.slice('file:'.length))
  if (path === '') throw invalidArgument('url', url, "'file:' and a folder, such as 'file:./data'")
  return isAbsolute(path) ? path : `./${path}`
}

export function timeoutMsOf({ timeout }: EngineOptions): number | undefined {
  return timeout === undefined ? undefined : durationArgument('timeout', timeout, 1)
}
