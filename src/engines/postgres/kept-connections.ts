import type { Timer, World } from '../../core/contracts/world.ts'
import { uninstrumented } from '../../core/contracts/tracing.ts'
import type { PostgresClient, PostgresPool } from './library.ts'

/** How long a connection is kept after its last statement. */
const keptMs = 25

interface Kept {
  readonly client: PostgresClient
  readonly broken: (error: unknown) => void
  idleSinceMs: number
  series: object | undefined
}

/**
 * Keeps pooled connections between statements that follow each other closely. Releasing a connection and taking it
 * again costs as much as reading a key. Nothing is kept while any caller waits for the pool.
 */
export class KeptConnections {
  readonly #world: World
  readonly #pool: PostgresPool
  readonly #taken = new Map<PostgresClient, Kept>()
  /** A stack, so that the connections at the bottom stay unused and return to the pool. */
  #idle: Kept[] = []
  #sweep: Timer | undefined
  #isClosed = false

  constructor(world: World, pool: PostgresPool) {
    this.#world = world
    this.#pool = pool
  }

  get idleCount(): number {
    return this.#idle.length
  }

  /** Takes a connection, and listens for its errors until it is released. An unheard error would end the process. */
  async take(connect: () => Promise<PostgresClient>, series?: object): Promise<PostgresClient> {
    // Prefer a connection that last ran this series of statements. Otherwise -1 takes the top of the stack.
    const at = series === undefined ? -1 : this.#idle.findLastIndex((each) => each.series === series)
    const [idle] = this.#idle.splice(at, 1)
    if (idle !== undefined) {
      idle.series = series ?? idle.series
      this.#taken.set(idle.client, idle)
      return idle.client
    }
    const client = await uninstrumented(connect)
    const kept: Kept = { client, series, idleSinceMs: 0, broken: () => this.#brokenWhileIdle(kept) }
    client.on('error', kept.broken)
    this.#taken.set(client, kept)
    return client
  }

  /** Returns a connection, and closes it if `error` is set. A second call does nothing. */
  give(client: PostgresClient, error?: Error): void {
    const kept = this.#taken.get(client)
    if (kept === undefined) return
    this.#taken.delete(client)
    if (error !== undefined) return client.release(error)
    const mayKeep = !this.#isClosed && this.#pool.waitingCount === 0 && !('isLent' in client)
    if (!mayKeep) return this.#giveBack(kept)
    kept.idleSinceMs = this.#world.clock.monotonicMs()
    this.#idle.push(kept)
    this.#sweep ??= this.#world.timers.after(keptMs, () => this.#giveBackOld())
  }

  /** Releases the idle connections, and closes those in use. */
  close(): void {
    this.#isClosed = true
    this.#sweep?.cancel()
    for (const client of [...this.#taken.keys()]) this.give(client, new Error('the store is closed'))
    this.releaseIdle()
  }

  releaseIdle(): void {
    for (const kept of this.#idle.splice(0)) this.#giveBack(kept)
  }

  #giveBackOld(): void {
    const since = this.#world.clock.monotonicMs() - keptMs
    // A caller may have begun to wait for the pool since these were kept.
    const isWanted = this.#pool.waitingCount !== 0
    const isOld = (kept: Kept): boolean => isWanted || kept.idleSinceMs <= since
    const old = this.#idle.filter(isOld)
    this.#idle = this.#idle.filter((kept) => !isOld(kept))
    for (const kept of old) this.#giveBack(kept)
    const isInUse = this.#idle.length > 0 || this.#taken.size > 0
    this.#sweep = isInUse ? this.#world.timers.after(keptMs, () => this.#giveBackOld()) : undefined
  }

  #giveBack({ client, broken }: Kept): void {
    client.removeListener('error', broken)
    client.release()
  }

  /** Ignores a connection in use: its statement fails, and it is then returned with that error. */
  #brokenWhileIdle(kept: Kept): void {
    const at = this.#idle.indexOf(kept)
    if (at < 0) return
    this.#idle.splice(at, 1)
    kept.client.release(true)
  }
}

/**
 * Keeps a broken connection from ending the process as an unheard `error` event. A connection can break while it is
 * idle, or before its caller has received it. Returns a function that removes the listeners.
 */
export function outliveBrokenConnections(pool: PostgresPool, onBroken: (error: Error) => void): () => void {
  const onConnect = (client: PostgresClient): void => void client.on('error', () => {})
  pool.on('error', onBroken)
  pool.on('connect', onConnect)
  return () => {
    pool.removeListener('error', onBroken)
    pool.removeListener('connect', onConnect)
  }
}

/** Says why a wait for a connection has timed out. */
export function noConnection({ waitingCount = 0, options }: PostgresPool, waitedMs: number): string {
  const cause = waitingCount > 0 ? `: all connections of the pool are in use (max: ${options?.max})` : ''
  // By default, pg keeps a slot for each unanswered attempt until the kernel gives up.
  const hint = options?.connectionTimeoutMillis
    ? ''
    : "; set the pool's connectionTimeoutMillis to free connection attempts that hang"
  return `no connection within ${Math.round(waitedMs)} ms${cause}${hint}`
}
