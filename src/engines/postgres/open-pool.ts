import {
  loadPostgresLibrary,
  type PostgresClientClass,
  type PostgresConfig,
  type PostgresPool,
} from './library.ts'
import { isError } from '../../core/base/any-realm.ts'
import { standbyError } from './postgres-errors.ts'

/** How to connect to PostgreSQL. It is plain data, so that a worker thread can receive it. */
export interface PostgresSource {
  readonly config: PostgresConfig
  /** Set if there are several servers, of which one is the primary. */
  readonly connectionStrings?: readonly string[]
}

/** The user's configuration may supply a stream that is no socket. */
interface ClosingSocket {
  once(event: 'finish', listener: () => void): unknown
  setTimeout?(ms: number, listener: () => void): unknown
  destroy(): unknown
}

const closeWaitMs = 1_000

/** Creates a `pg` pool. Rejects with `not-found` and installation advice if the package is missing. */
export async function openPool({ config, connectionStrings }: PostgresSource): Promise<PostgresPool> {
  const { Pool, Client } = await loadPostgresLibrary()
  const pool = new Pool(
    connectionStrings === undefined
      ? config
      : { ...config, Client: clientsOfPrimary(Client, connectionStrings) },
  )
  pool.on('connect', limitCloseWait)
  return pool
}

/** On closing, `pg` waits for the server to hang up. A dead machine never does, which would keep the process alive. */
function limitCloseWait(client: object): void {
  const socket = (client as { connection?: { stream?: ClosingSocket } }).connection?.stream
  socket?.once('finish', () => socket.setTimeout?.(closeWaitMs, () => socket.destroy()))
}

/**
 * Returns a client class that connects to the primary among several servers. Each connection tries the last known
 * primary. If that fails, the next connection tries the next server.
 */
function clientsOfPrimary(
  Client: PostgresClientClass,
  connectionStrings: readonly string[],
): PostgresClientClass {
  let current = 0
  return class extends Client {
    readonly #server: number

    constructor(config: PostgresConfig) {
      super({ ...config, connectionString: connectionStrings[current] })
      this.#server = current
      // The pool listens only once `connect` has ended. Until then, the first query reports the failure.
      this.on('error', () => {})
    }

    override connect(callback: (error?: Error | null) => void): void {
      super.connect((error) => {
        if (isError(error)) this.#failOver(error, callback)
        else void this.#checkIsPrimary(callback)
      })
    }

    async #checkIsPrimary(callback: (error?: Error) => void): Promise<void> {
      try {
        const { rows } = await this.query({ text: 'select pg_is_in_recovery()::int as standby' })
        if (Number(rows[0]?.standby) === 1) throw standbyError()
      } catch (error) {
        this.end().catch(() => undefined)
        this.#failOver(error as Error, callback)
        return
      }
      callback()
    }

    #failOver(error: Error, callback: (error: Error) => void): void {
      if (this.#server === current) current = (current + 1) % connectionStrings.length
      callback(error)
    }
  }
}
