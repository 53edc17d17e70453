// Loads `ioredis`, and creates its clients for a single server, Sentinels or a Cluster.
import { loadOptionalPackage } from '../../core/contracts/optional-package.ts'

/** The subset of an `ioredis` client (`Redis` or `Cluster`) that Althing uses. */
export interface RedisClient {
  readonly status: string
  /** Whether this is an `ioredis` `Cluster` client. */
  readonly isCluster?: boolean
  /** The options of a standalone `Redis` client. */
  readonly options?: RedisOptions
  /** The socket of a standalone `Redis` client. */
  readonly stream?: { readonly bytesRead?: number } | null
  connect(): Promise<void>
  disconnect(): void
  callBuffer(command: string, args: readonly RedisArgument[]): Promise<unknown>
  subscribe(channel: string): Promise<unknown>
  on(event: string, listener: (...args: unknown[]) => void): unknown
  duplicate(...args: unknown[]): RedisClient
}

export type RedisArgument = string | Buffer

/** The options of `ioredis`: host, port, username, password, db, tls, sentinels, ... */
export type RedisOptions = Readonly<Record<string, unknown>>

interface Library {
  readonly Redis: new (options: RedisOptions) => RedisClient
  readonly Cluster: new (
    nodes: readonly RedisOptions[],
    options: RedisOptions,
  ) => RedisClient & { nodes(): readonly RedisClient[] }
}

/** Rejects with `not-found` and installation advice if the package is missing. */
export async function loadRedisLibrary(): Promise<Library> {
  return await loadOptionalPackage<Library>('ioredis', '6.0.0', 'the Redis engine', () => import('ioredis'))
}

/** Creates a Redis client that is not connected yet. */
export type ClientFactory = () => RedisClient

/**
 * Options that override the user's. The engine reconnects and retries by itself, so `ioredis` must never send a
 * command twice. Replies must also have the form that the engine decodes.
 */
export function ownOptions(connectMs: number): RedisOptions {
  return {
    lazyConnect: true,
    retryStrategy: () => null,
    sentinelRetryStrategy: () => null,
    reconnectOnError: null,
    autoResendUnfulfilledCommands: false,
    autoResubscribe: false,
    enableOfflineQueue: false,
    enableReadyCheck: true,
    enableAutoPipelining: false,
    maxLoadingRetryTime: 200,
    maxRetriesPerRequest: 0,
    connectTimeout: connectMs,
    commandTimeout: undefined,
    socketTimeout: undefined,
    keyPrefix: '',
    readOnly: false,
    stringNumbers: false,
    replyMapping: 'legacy',
    himportFieldsets: undefined,
    monitor: false,
  }
}

/** `clusterNodes` gives Cluster clients. `followsSentinels` gives clients that disconnect at a failover. */
export async function factoryOfOptions(options: RedisOptions, connectMs: number): Promise<ClientFactory> {
  const { Redis, Cluster } = await loadRedisLibrary()
  // Load balancers drop a connection that is silent for some minutes.
  const given: RedisOptions = { connectionName: 'althing', keepAlive: 30_000, ...options }
  const { clusterNodes, host: _host, port: _port, ...nodeOptions } = given
  if (given['followsSentinels'] === true)
    return () => clientBehindSentinels((own) => new Redis(own), given, connectMs)
  if (clusterNodes === undefined) return () => new Redis({ ...given, ...ownOptions(connectMs) })
  // Certificates have names, which the library would replace with addresses.
  const dnsLookup = (name: string, found: (error: null, address: string) => void) => found(null, name)
  return clusterFactory(
    clusterNodes as RedisOptions[],
    (nodes) => new Cluster(nodes, { ...clusterOptions(nodeOptions, connectMs), dnsLookup }),
  )
}

/** The seed nodes may be gone at the next connection, so each client also gets the nodes that the last one knew. */
function clusterFactory(
  first: readonly RedisOptions[],
  create: (nodes: readonly RedisOptions[]) => RedisClient,
): ClientFactory {
  let known: readonly RedisOptions[] = []
  return () => {
    const cluster = create([...first, ...known])
    cluster.on('refresh', () => void (known = nodesOf(cluster)))
    return cluster
  }
}

function nodesOf(cluster: RedisClient): RedisOptions[] {
  const nodes = (cluster as InstanceType<Library['Cluster']>).nodes()
  return nodes.map(({ options }) => ({ host: options?.['host'], port: options?.['port'] }))
}

/**
 * Creates a client that disconnects as soon as a Sentinel announces a failover, since the old primary still accepts
 * writes for some seconds. The library's own `failoverDetector` would print an error for each Sentinel that is down.
 */
function clientBehindSentinels(
  create: (options: RedisOptions) => RedisClient,
  given: RedisOptions,
  connectMs: number,
): RedisClient {
  const sentinels = given['sentinels'] as readonly RedisOptions[]
  // A Sentinel that hangs must leave time to ask the others.
  const sentinelCommandTimeout = connectMs / sentinels.length
  const client = create({ sentinelCommandTimeout, ...given, ...ownOptions(connectMs) })
  const { sentinelUsername: username, sentinelPassword: password, sentinelTLS: tls, keepAlive } = given
  const retrying = { enableReadyCheck: false, maxRetriesPerRequest: null, retryStrategy: () => 5_000 }
  // A duplicate of the application's client would inherit these.
  const plain = {
    sentinels: null,
    db: 0,
    enableOfflineQueue: true,
    autoResubscribe: true,
    socketTimeout: undefined,
  }
  let listeners: readonly RedisClient[] = []
  client.on('ready', () => {
    listeners = sentinels.map((address) =>
      create({ ...address, ...retrying, ...plain, username, password, tls, keepAlive, disconnectTimeout: 0 }),
    )
    for (const listener of listeners) {
      listener.on('error', () => undefined)
      listener.on('message', (_, text) => {
        if (String(text).split(' ')[0] === given['name']) client.disconnect()
      })
      listener.subscribe('+switch-master').catch(() => undefined)
    }
  })
  client.on('end', () => {
    for (const listener of listeners) listener.disconnect()
  })
  return client
}

/** Creates duplicates of the application's client, which itself stays untouched. */
export function factoryOfClient(client: RedisClient, connectMs: number): ClientFactory {
  const { options = {} } = client
  if (client.isCluster === true) {
    const first = [...(Reflect.get(client, 'startupNodes') as RedisOptions[]), ...nodesOf(client)]
    const own = clusterOptions(options['redisOptions'] as RedisOptions, connectMs)
    return clusterFactory(first, (nodes) => client.duplicate(nodes, own))
  }
  if (!Array.isArray(options['sentinels'])) return () => client.duplicate(ownOptions(connectMs))
  const { sentinelCommandTimeout: _theirs, ...given } = options
  return () =>
    clientBehindSentinels((own) => client.duplicate(own), { ...given, failoverDetector: false }, connectMs)
}

function clusterOptions(ofNodes: RedisOptions | undefined, connectMs: number): RedisOptions {
  return {
    lazyConnect: true,
    clusterRetryStrategy: () => null,
    // A node is connected when it is first needed, and commands wait for that.
    enableOfflineQueue: true,
    // Otherwise the library sends a command again that a dying node may have run.
    retryDelayOnFailover: 0,
    // A node that hangs sends no redirection to its successor.
    slotsRefreshInterval: 5_000,
    slotsRefreshTimeout: Math.min(2_000, connectMs / 2),
    enableAutoPipelining: false,
    keyPrefix: '',
    scaleReads: 'master',
    redisOptions: { ...ofNodes, ...ownOptions(connectMs), enableOfflineQueue: true },
  }
}
