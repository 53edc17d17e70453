import { invalidArgument } from '../../core/contracts/errors.ts'
import { type Althing, open } from '../../blocks/althing.ts'
import type { Any } from './any.ts'
import { refuseUnknown } from './lacking.ts'

/** BullMQ-style connection options. Jobs are stored in this Redis, under Althing's own keys. */
export interface RedisAddress {
  /** Any URL that `open()` accepts. It replaces the other fields. */
  readonly url?: string
  readonly host?: string
  readonly port?: number
  readonly username?: string
  readonly password?: string
  readonly db?: number
  /** TLS options. Pass `{}` to enable TLS with the defaults. */
  readonly tls?: object
  /** Accepted for compatibility with BullMQ. Althing applies its own retry policy. */
  readonly maxRetriesPerRequest?: null
}

/** An ioredis client. Althing reads its address, and opens its own connection. */
interface IoredisClient {
  readonly isCluster: boolean
  readonly options: Record<string, Any>
}

/**
 * Where jobs are stored: an engine URL such as `'file:./data'`, the result of `open()`, or a Redis address.
 */
export type ConnectionOptions = string | Althing | RedisAddress | IoredisClient

interface SharedStore {
  readonly althing: Promise<Althing>
  users: number
}

/** Queues and workers that name the same address have one store. The last of them to close closes it. */
const shared = new Map<string, SharedStore>()

/** The store of one queue, worker or the like. */
export class Connection {
  readonly #given: Althing | undefined
  readonly #url: string
  #used: SharedStore | undefined

  constructor(connection: ConnectionOptions) {
    this.#given = typeof connection === 'object' && 'raw' in connection ? connection : undefined
    this.#url = this.#given === undefined ? urlOf(connection as string | RedisAddress) : ''
  }

  /** Opens it at the first call, and again where that has failed. */
  async open(): Promise<Althing> {
    if (this.#given !== undefined) return this.#given
    const used = this.#used ?? this.#share()
    try {
      return await used.althing
    } catch (error) {
      if (shared.get(this.#url) === used) shared.delete(this.#url)
      if (this.#used === used) this.#used = undefined
      throw error
    }
  }

  async close(): Promise<void> {
    const used = this.#used
    this.#used = undefined
    if (used === undefined) return
    used.users -= 1
    if (used.users > 0) return
    if (shared.get(this.#url) === used) shared.delete(this.#url)
    await (await used.althing).close()
  }

  #share(): SharedStore {
    const used = shared.get(this.#url) ?? { althing: open(this.#url), users: 0 }
    shared.set(this.#url, used)
    used.users += 1
    this.#used = used
    return used
  }
}

function isIoredis(connection: object): connection is IoredisClient {
  return 'options' in connection && 'isCluster' in connection && connection.isCluster === false
}

function urlOf(connection: string | RedisAddress | IoredisClient): string {
  if (typeof connection === 'string') return connection
  const allowed = "an address such as 'file:./data', what open() returned, or { host, port } of a Redis"
  if (typeof connection !== 'object' || connection === null)
    throw invalidArgument('connection', connection, allowed)
  if (isIoredis(connection)) {
    const { host, port, username, password, db, tls, path, sentinels, keyPrefix } = connection.options
    const address = Object.entries({ host, port, username, password, db, tls, path, sentinels, keyPrefix })
    return urlOf(Object.fromEntries(address.filter(([, value]) => value)))
  }
  if ('duplicate' in connection || 'sendCommand' in connection)
    throw invalidArgument(
      'connection',
      'a client of Redis',
      `${allowed}: for a client, write 'redis://HOST:PORT'`,
    )
  refuseUnknown('connection', connection, [
    ...['host', 'port', 'username', 'password', 'db', 'tls', 'url'],
    // Althing connects and retries by its own rules.
    ...['maxRetriesPerRequest', 'enableReadyCheck', 'enableOfflineQueue', 'lazyConnect', 'retryStrategy'],
  ])
  if (connection.url !== undefined) return connection.url
  const { host = '127.0.0.1', port = 6379, username = '', password, db = 0, tls } = connection
  if (tls !== undefined) refuseUnknown('connection.tls', tls, [])
  const user =
    password === undefined ? '' : `${encodeURIComponent(username)}:${encodeURIComponent(password)}@`
  return `${tls === undefined ? 'redis' : 'rediss'}://${user}${host.includes(':') ? `[${host}]` : host}:${port}/${db}`
}
