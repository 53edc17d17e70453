// Converts BullMQ's `connection` option to the URL or client with which Althing opens its store.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { warnOfNoEffect } from '../../core/contracts/known-options.ts'
import type { RedisClient, RedisOptions } from '../../engines/redis/library.ts'
import type { Any } from './any.ts'
import { lacking } from './errors.ts'

/** A URL for `open()`, plus the ioredis options that a URL cannot hold. Or the client of a Redis Cluster. */
export type Target = { readonly url: string; readonly more?: RedisOptions } | { readonly client: RedisClient }

/** The ioredis options that say how to reach the server. Althing retries, pipelines and times out by its own rules. */
const passedOnOptions = [
  ...['family', 'path', 'keepAlive', 'noDelay', 'connectionName', 'natMap', 'Connector', 'disableClientInfo'],
  ...['sentinels', 'name', 'sentinelUsername', 'sentinelPassword', 'sentinelTLS', 'enableTLSForSentinelMode'],
  ...['updateSentinels', 'protocol'],
]

/** Reads any `connection` that BullMQ takes. Throws `invalid-argument`. */
export function targetOf(connection: string | Record<string, Any>): Target {
  if (typeof connection === 'string') return { url: connection }
  const allowed =
    "an address such as 'file:./data', what open() returned, or the options or client of a Redis"
  if (typeof connection !== 'object' || connection === null)
    throw invalidArgument('connection', connection, allowed)
  const { isCluster, options, duplicate, sendCommand } = connection
  if (isCluster === true) return { client: connection as RedisClient }
  // This is an ioredis client. It has filled in its defaults, turned keepAlive off, and takes an empty value as unset.
  if (isCluster === false && options)
    return targetFromOptions({
      ...withoutEmpty(options),
      url: undefined,
      keepAlive: options.keepAlive || undefined,
    })
  const isPlainOptions = duplicate === undefined && sendCommand === undefined
  if (isPlainOptions) {
    const why = 'in althing/bullmq; pass the result of open(url, { timeout }) as the connection'
    warnOfNoEffect(connection, ['connectTimeout', 'commandTimeout', 'socketTimeout'], why)
    return targetFromOptions(connection)
  }
  const advice = `${allowed}: for this client, write 'redis://HOST:PORT'`
  if (!('isOpen' in connection && 'options' in connection))
    throw invalidArgument('connection', 'a client of Redis', advice)
  // This is a client of node-redis.
  const { username, password, database: db, socket } = options ?? {}
  const { host, port, path, family, tls, reconnectStrategy: _, ...secure } = socket ?? {}
  if (options?.url && host === undefined && path === undefined) return targetFromOptions({ url: options.url })
  return targetFromOptions({ host, port, path, family, username, password, db, tls: tls && secure })
}

function withoutEmpty(options: object): Record<string, Any> {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => !['', null, NaN].includes(value)))
}

function targetFromOptions(options: Record<string, Any>): Target {
  const { tls, keyPrefix, sentinels } = options
  if (keyPrefix) throw lacking('the option keyPrefix of connection', "use the queue's prefix, as in BullMQ")
  if (sentinels && !options['name']) throw lacking('the option sentinels of connection without name')
  const fullUrl = urlOf(options)
  if (!/^(redis|valkey)/.test(fullUrl)) return { url: fullUrl }
  const isSecure = /^(rediss|valkeys):/.test(fullUrl)
  const more = Object.entries(options).filter(
    ([name, value]) => passedOnOptions.includes(name) && (value ?? undefined) !== undefined,
  )
  if (isSecure && Object.keys(tls || {}).length > 0) more.push(['tls', tls])
  if (sentinels) more.push(['followsSentinels', true])
  return more.length === 0 ? { url: fullUrl } : { url: fullUrl, more: Object.fromEntries(more) }
}

function urlOf(options: Record<string, Any>): string {
  if (options['url']) return completedUrl(options)
  const { host = '127.0.0.1', port = 6379, username, password, db = 0, tls } = options
  const hasPassword = password !== undefined && password !== null
  const user = hasPassword ? `${encodeURIComponent(username ?? '')}:${encodeURIComponent(password)}@` : ''
  return `${tls ? 'rediss' : 'redis'}://${user}${host.includes(':') ? `[${host}]` : host}:${port}/${db}`
}

/** As in ioredis, options fill in what the URL leaves out. A separate `db` is refused, since it selects the data. */
function completedUrl({ url, username, password, db, tls }: Record<string, Any>): string {
  if (!/^(redis|valkey)s?:/.test(url) || !(password || db || tls) || !URL.canParse(url)) return url as string
  const fullUrl = new URL(url)
  const advice = 'put the database into the URL, as in redis://HOST/2'
  if (db && fullUrl.pathname.length <= 1) throw lacking('the option db beside connection.url', advice)
  if (password && fullUrl.password === '') {
    fullUrl.username ||= encodeURIComponent(username ?? '')
    fullUrl.password = encodeURIComponent(password)
  }
  return tls ? fullUrl.href.replace(/^(redis|valkey):/, '$1s:') : fullUrl.href
}
