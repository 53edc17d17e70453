import { SlotTable } from '../../core/base/slot-table.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { RedisArgument, RedisClient } from './library.ts'
import { isWrongServerError, replyCodeOf } from './redis-errors.ts'
import type { Script } from './script.ts'

/** A pipelined connection to a Redis server or Cluster. It is closed if a reply is overdue, and is never reopened. */
export class Link {
  readonly #world: World
  readonly #client: RedisClient
  readonly #maxSilentMs: number
  readonly #waiting = new SlotTable<(error: Error) => void>()
  #heardMs = 0
  #bytesRead = 0
  #watchdog: Timer | undefined
  #problem: Error | undefined
  #isOver = false
  #isPrimary = false

  constructor(world: World, client: RedisClient, maxSilentMs: number) {
    this.#world = world
    this.#client = client
    this.#maxSilentMs = maxSilentMs
    client.on('error', (error) => {
      // For a Cluster, the error only says that no node is usable. `lastNodeError` has the reason.
      this.#problem = (error as { readonly lastNodeError?: Error | null }).lastNodeError ?? (error as Error)
    })
    client.on('end', () => this.abandon(this.#problem ?? new Error('the connection to Redis was closed')))
  }

  /** Whether the connection is permanently closed. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Whether no command awaits its reply. */
  get isIdle(): boolean {
    return this.#waiting.size === 0
  }

  /** Resolves when commands can be sent. */
  async connect(): Promise<void> {
    await this.#withWatchdog(async () => {
      try {
        await this.#client.connect()
      } catch (error) {
        // The `error` event names the cause, while this error only says that the connection closed.
        throw this.#problem ?? error
      }
      // `ioredis` reports a missing database only as an event, and would carry on in another database.
      if (this.#problem !== undefined) throw this.#problem
    })
  }

  /** Runs a Lua script. Rejects with the client library's error. */
  async run(
    script: Script,
    keys: readonly RedisArgument[],
    args: readonly RedisArgument[],
  ): Promise<unknown> {
    const rest = [String(keys.length), ...keys, ...args]
    try {
      return await this.command('evalsha', [script.digest, ...rest])
    } catch (error) {
      if (replyCodeOf(error) !== 'NOSCRIPT') throw error
      return await this.command('eval', [script.text, ...rest])
    }
  }

  command(name: string, args: readonly RedisArgument[]): Promise<unknown> {
    return this.#withWatchdog(() => this.#client.callBuffer(name, args))
  }

  /** Runs a read command, guarding against a reply from a replica. */
  read(name: string, args: readonly RedisArgument[]): Promise<unknown> {
    return this.#isPrimary ? this.command(name, args) : this.#readIfPrimary(name, args)
  }

  async #readIfPrimary(name: string, args: readonly RedisArgument[]): Promise<unknown> {
    this.#isPrimary ||=
      this.#client.isCluster === true ||
      String(await this.command('info', ['replication'])).includes('role:master')
    if (this.#isPrimary) return await this.command(name, args)
    const error = new Error('this Redis server is a replica: connect to the primary')
    this.abandon(error)
    throw error
  }

  /** Closes the connection. Commands in flight fail. */
  abandon(error: Error): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#watchdog?.cancel()
    for (const reject of this.#waiting.takeAll()) reject(error)
    this.#client.disconnect()
  }

  #withWatchdog<T>(start: () => Promise<T>): Promise<T> {
    if (this.#isOver) return Promise.reject(this.#problem ?? new Error('the connection to Redis was closed'))
    if (this.#waiting.size === 0) this.#heard()
    return new Promise<T>((resolve, reject) => {
      const id = this.#waiting.add(reject)
      this.#watch()
      start().then(
        (value) => {
          this.#waiting.take(id)
          this.#heard()
          resolve(value)
        },
        (error: unknown) => {
          this.#waiting.take(id)
          this.#heard()
          reject(error as Error)
          if (isWrongServerError(error)) this.abandon(error as Error)
        },
      )
    })
  }

  #heard(): void {
    this.#heardMs = this.#world.clock.monotonicMs()
  }

  /** Closes the connection if commands are waiting, and no byte has arrived for `maxSilentMs`. */
  #watch(): void {
    if (this.#watchdog !== undefined) return
    this.#watchdog = this.#world.timers.after(this.#maxSilentMs / 4, () => {
      this.#watchdog = undefined
      if (this.#waiting.size === 0) return
      const bytesRead = this.#client.stream?.bytesRead ?? 0
      if (bytesRead !== this.#bytesRead) this.#heard()
      this.#bytesRead = bytesRead
      const silentMs = this.#world.clock.monotonicMs() - this.#heardMs
      if (silentMs < this.#maxSilentMs) this.#watch()
      else this.abandon(new Error(`no answer within ${Math.round(silentMs)} ms`))
    })
  }
}

/** Runs `work` on a connection of its own, and then closes it. */
export async function withLink<T>(
  world: World,
  client: RedisClient,
  maxSilentMs: number,
  work: (link: Link) => Promise<T>,
): Promise<T> {
  const link = new Link(world, client, maxSilentMs)
  try {
    await link.connect()
    return await work(link)
  } finally {
    link.abandon(new Error('the connection to Redis was closed'))
  }
}

/** Resolves with false if the user's ACL forbids the channel. */
export async function subscribeIfAllowed(link: Link, channel: string): Promise<boolean> {
  try {
    await link.command('subscribe', [channel])
    return true
  } catch (error) {
    if (replyCodeOf(error) !== 'NOPERM') throw error
    return false
  }
}
