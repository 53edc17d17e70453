/** The parts of a `pg` client that its own `cancel` uses. The native client lacks them. */
interface Client {
  readonly host?: string
  readonly port: number
  readonly processID?: number
  readonly secretKey: number
  readonly connection?: object
}

/** A `pg` protocol connection. We open a second one, only to send the request. */
interface Wire {
  readonly stream: { setTimeout(ms: number, listener: () => void): unknown; destroy(): void }
  on(event: 'connect' | 'error' | 'end', listener: () => void): unknown
  connect(portOrPath: number | string, host?: string): void
  cancel(processID: number, secretKey: number): void
}

const replyTimeoutMs = 1_000

/**
 * Asks PostgreSQL to cancel a client's running statement, which would outlive a closed connection. This is
 * the protocol's CancelRequest: it needs no connection of the pool, and passes through PgBouncer.
 */
export function sendCancelRequest(client: object, pool: object): Promise<void> {
  const { host, port, processID, secretKey, connection } = client as Client
  const { stream } = (pool as { options?: { stream?: unknown } }).options ?? {}
  return new Promise((resolve) => {
    if (connection === undefined || processID === undefined || typeof stream === 'object') return resolve()
    const wire = Reflect.construct(connection.constructor, [{ stream }]) as Wire
    wire.on('error', resolve)
    wire.on('end', resolve)
    wire.on('connect', () => wire.cancel(processID, secretKey))
    wire.stream.setTimeout(replyTimeoutMs, () => wire.stream.destroy())
    if (host?.startsWith('/') === true) wire.connect(`${host}/.s.PGSQL.${port}`)
    else wire.connect(port, host)
  })
}
