import { withoutCredentials } from '../../core/base/url-text.ts'
import { isIpAddress } from '../../core/contracts/address.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkPollingOptions, type CheckedPollingOptions, type PollingOptions } from '../polling/options.ts'
import type { RedisClient, RedisOptions } from './library.ts'
import { defaultName, type Place, placeOf } from './place.ts'
import { optionsInQuery } from './url-parameters.ts'

/** Options for a store on Redis or Valkey. Set exactly one of `url`, `config` and `client`. */
export interface RedisStoreOptions extends PollingOptions {
  /**
   * The server URL: `redis://USER:PASSWORD@HOST:PORT/DATABASE`, or `rediss://` for TLS. `valkey://` and
   * `valkeys://` also work. `?prefix=NAME` names the store. The host may be a list of Cluster nodes, or of
   * Sentinels with `?master=NAME`. Connection options of `ioredis`, such as `?family=0`, apply too.
   */
  readonly url?: string
  /** The `ioredis` options to use instead of `url`, including any for Sentinel and TLS. */
  readonly config?: RedisOptions
  /**
   * An existing `ioredis` client (`Redis` or `Cluster`) to use instead of `url`. The store duplicates it, and
   * leaves the original untouched. Leases are then renewed on the main thread.
   */
  readonly client?: RedisClient
  /**
   * The store's name, which prefixes its Redis keys. Default: the client's `keyPrefix` followed by `althing`,
   * or just `althing` if that store already exists.
   */
  readonly prefix?: string
  /**
   * The maximum bytes of history to keep, or 0 for no limit. Default: a tenth of `maxmemory`, up to 64 MiB,
   * or no limit if `keepRevisions` and `keepMs` are both 0. Where the server hides `maxmemory`, it is a tenth of the
   * memory in use, and at least 3 MB.
   */
  readonly keepBytes?: number
  /**
   * Changes whether the store keeps caches, rate limits and web sessions in plain keys. Stop its other clients first.
   * Default: unchanged, and true for a new store.
   */
  readonly plainKeys?: boolean
  /**
   * Declares that the server can fail over, so that the store claims no guarantee that a failover could
   * break. Default: false, unless Althing detects it from the server or client.
   */
  readonly mayFailOver?: boolean
  /**
   * For servers that forbid `CONFIG GET`: declares that the server has `appendonly yes`, `appendfsync always`
   * and `no-appendfsync-on-rewrite no`, and never fails over. Locks are unsafe if this is untrue. Default:
   * false.
   */
  readonly iStateThatItSyncsEveryWriteAndNeverFailsOver?: boolean
}

export interface CheckedOptions extends CheckedPollingOptions {
  readonly place: Place
  /** Whether the caller set `prefix`. */
  readonly isNamed: boolean
  readonly source: { readonly client: RedisClient } | { readonly config: RedisOptions }
  /** The hosts of a URL. */
  readonly seeds: readonly RedisOptions[] | undefined
  readonly master: string | undefined
  readonly keepBytes: number | undefined
  readonly plainKeys: boolean | undefined
  readonly mayFailOver: boolean
  readonly statedSyncedAlone: boolean
}

const schemes = ['redis:', 'rediss:', 'valkey:', 'valkeys:']

/** Applies the defaults, or throws `invalid-argument`. `more` adds `ioredis` options to those of the URL. */
export function checkOptions(options: RedisStoreOptions & { readonly more?: RedisOptions }): CheckedOptions {
  const given = [options.url, options.config, options.client].filter((each) => each !== undefined)
  if (given.length !== 1)
    throw invalidArgument('options', Object.keys(options), "one of 'url', 'config' and 'client'")
  const url = options.url === undefined ? undefined : parseUrl(options.url)
  const { client } = options
  const tls = url?.config.tls && { tls: { ...url.config.tls, ...(options.more?.['tls'] as object) } }
  if (url !== undefined) Object.assign(url.config, options.more, tls)
  const config = url?.config ?? options.config ?? {}
  const canFailOver = client?.isCluster === true || hasSentinels(client?.options ?? config)
  const { keepBytes = options.keepRevisions === 0 && options.keepMs === 0 ? 0 : undefined } = options
  const plainKeys = options.plainKeys ?? url?.plainKeys
  if (plainKeys !== undefined && !/^(true|false)$/.test(String(plainKeys)))
    throw invalidArgument('plainKeys', plainKeys, 'true or false')
  return {
    ...checkPollingOptions(options),
    seeds: url?.seeds,
    master: url?.master,
    keepBytes: keepBytes === undefined ? undefined : wholeNumber('keepBytes', keepBytes, 0),
    plainKeys: plainKeys === undefined ? undefined : String(plainKeys) === 'true',
    place: placeOf(options.prefix ?? url?.prefix ?? defaultName),
    isNamed: (options.prefix ?? url?.prefix) !== undefined,
    source: client === undefined ? { config } : { client },
    mayFailOver: (options.mayFailOver ?? false) || canFailOver,
    statedSyncedAlone: options.iStateThatItSyncsEveryWriteAndNeverFailsOver ?? false,
  }
}

function hasSentinels(options: RedisOptions): boolean {
  const { sentinels } = options
  return Array.isArray(sentinels) && sentinels.length > 0
}

function parseUrl(text: string) {
  const allowed = "'redis://USER:PASSWORD@HOST:PORT/DATABASE', with optional parameters such as prefix"
  const refused = invalidArgument('url', withoutCredentials(text), allowed)
  const [, start = '', hosts = text, end = ''] = /^([^/]*\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/s.exec(text) ?? []
  let urls: URL[]
  let url: URL
  let username: string
  let password: string
  try {
    urls = hosts.split(',').map((host) => new URL(start + host + end))
    url = urls[0] as URL
    username = decodeURIComponent(url.username)
    password = decodeURIComponent(url.password)
  } catch {
    throw refused
  }
  const database = /^\/?(\d*)\/?$/.exec(url.pathname)?.[1]
  const lacksHost = urls.some(({ hostname }) => hostname === '')
  if (!schemes.includes(url.protocol) || lacksHost || database === undefined || url.hash !== '') throw refused
  const { tls = /^(rediss|valkeys):/.test(url.protocol), ...more } = optionsInQuery(url.searchParams)
  const { host, port } = addressOf(url)
  return {
    seeds: urls.map(addressOf),
    master: url.searchParams.get('master') ?? undefined,
    plainKeys: url.searchParams.get('plainKeys') ?? undefined,
    prefix: url.searchParams.get('prefix') ?? undefined,
    config: {
      host,
      port,
      ...more,
      db: Number(database || (more['db'] ?? 0)),
      ...(username === '' ? {} : { username }),
      ...(password === '' ? {} : { password }),
      // Node.js 26 refuses an IP address as the server name. Without one it checks the host.
      ...(tls ? { tls: isIpAddress(host) || urls.length > 1 ? {} : { servername: host } } : {}),
    },
  }
}

function addressOf({ hostname, port }: URL): { readonly host: string; readonly port: number } {
  return { host: hostname.replace(/^\[(.*)\]$/, '$1'), port: port === '' ? 6379 : Number(port) }
}
