import { withoutCredentials } from '../../core/base/url-text.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { checkHistoryBounds, type HistoryBounds } from '../../cluster/store/history-policy.ts'
import { checkStoreBounds, type StoreBounds } from '../../cluster/store/store-admission.ts'
import { checkMaxWatchers, type WatchHubBounds } from '../../cluster/store/watch-hub.ts'
import { checkTimeout } from '../../cluster/store/deadline.ts'
import type { NatsConnection, NatsConnectionOptions } from './nats-library.ts'
import { type StoreStreams, streamsOf } from './nats-streams.ts'
import type { SnapshotBounds } from './snapshot-keeper.ts'

/** Options for a store on NATS JetStream. Set `url`, `connect` or both, or else `connection`. */
export interface NatsStoreOptions
  extends Partial<HistoryBounds>,
    Partial<WatchHubBounds>,
    Partial<SnapshotBounds> {
  /** The server URL: `nats://user:password@host:port,host:port/store`, optionally with `replicas=3&sync=always`. */
  readonly url?: string
  /** Options for `connect` of `@nats-io/transport-node`, such as credentials and TLS. Can be combined with `url`. */
  readonly connect?: NatsConnectionOptions
  /**
   * An existing connection to use instead of `url` and `connect`. The store does not close it. Leases are
   * then renewed on the main thread.
   */
  readonly connection?: NatsConnection
  /** The store's name. One NATS account can hold several stores. Default: `althing`. */
  readonly store?: string
  /** The number of replicas for newly created streams: 1, 3 or 5. Default: 1. */
  readonly replicas?: number
  /** Whether to create missing streams. Default: true. */
  readonly create?: boolean
  /**
   * Declares that the servers sync to disk before acknowledging (`sync_interval: always`, NATS 2.10 or
   * later). Althing cannot verify this. Default: false.
   */
  readonly syncAlways?: boolean
  /** The JetStream domain. */
  readonly domain?: string
  /** The timeout for calls that do not set their own, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number
  /** Limits that this process enforces on its writes. The default quota is 512 MiB: each process holds all data. */
  readonly bounds?: Partial<StoreBounds>
}

export interface CheckedNatsOptions {
  readonly source: { readonly connection: NatsConnection } | { readonly connect: NatsConnectionOptions }
  readonly streams: StoreStreams
  readonly replicas: number
  readonly create: boolean
  readonly syncAlways: boolean
  readonly domain: string | undefined
  readonly timeoutMs: number
}

const urlForm = "'nats://HOST:PORT,HOST:PORT' or 'nats://USER:PASSWORD@HOST:PORT/STORE?replicas=3'"

/** Checks the options, and merges them with the URL. Throws `invalid-argument`. */
export function checkNatsOptions(options: NatsStoreOptions): CheckedNatsOptions {
  const { url, connect, connection, domain } = options
  if ((connection === undefined) === (url === undefined && connect === undefined))
    throw invalidArgument(
      'options',
      Object.keys(options),
      "an object with either the key 'connection' or at least one of 'url' and 'connect'",
    )
  const parsed = url === undefined ? undefined : parseUrl(url)
  const timeoutMs = checkTimeout(options)
  checkHistoryBounds(options)
  checkStoreBounds(options.bounds ?? {})
  checkMaxWatchers(options)
  const replicas = options.replicas ?? parsed?.replicas ?? 1
  if (![1, 3, 5].includes(replicas)) throw invalidArgument('replicas', replicas, '1, 3 or 5')
  return {
    source: connection === undefined ? { connect: { ...parsed?.connect, ...connect } } : { connection },
    streams: streamsOf(options.store ?? parsed?.store ?? 'althing'),
    replicas,
    create: options.create ?? true,
    syncAlways: options.syncAlways ?? parsed?.syncAlways ?? false,
    domain,
    timeoutMs,
  }
}

interface ParsedUrl {
  readonly connect: NatsConnectionOptions
  readonly store: string | undefined
  readonly replicas: number | undefined
  readonly syncAlways: boolean | undefined
}

function parseUrl(url: string): ParsedUrl {
  const match = /^nats:\/\/(?:([^/?#@]*)@)?([^/?#@]+)(?:\/([^/?#]*))?(?:\?([^#]*))?$/.exec(url)
  if (match === null) throw invalidArgument('url', withoutCredentials(url), urlForm)
  const [, user, hosts = '', path = '', query = ''] = match
  const search = new URLSearchParams(query)
  const known = ['store', 'replicas', 'sync']
  for (const name of search.keys())
    if (!known.includes(name)) throw invalidArgument('url', `?${name}`, `one of ?${known.join(', ?')}`)
  const sync = search.get('sync')
  if (sync !== null && sync !== 'always' && sync !== 'interval')
    throw invalidArgument('url', `?sync=${sync}`, "'always' or 'interval'")
  const replicas = search.get('replicas')
  return {
    connect: { servers: hosts.split(','), ...credentialsIn(user, url) },
    store: search.get('store') ?? (path === '' ? undefined : decoded(path, url)),
    replicas: replicas === null ? undefined : Number(replicas),
    syncAlways: sync === null ? undefined : sync === 'always',
  }
}

/** As in NATS itself, a name without a password is a token. */
function credentialsIn(text: string | undefined, url: string): NatsConnectionOptions {
  if (text === undefined) return {}
  const at = text.indexOf(':')
  if (at < 0) return { token: decoded(text, url) }
  return { user: decoded(text.slice(0, at), url), pass: decoded(text.slice(at + 1), url) }
}

function decoded(text: string, url: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw invalidArgument('url', withoutCredentials(url), urlForm)
  }
}
