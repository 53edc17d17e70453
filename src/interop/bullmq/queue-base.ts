import { EventEmitter } from 'node:events'
import { forUpkeep } from '../../core/contracts/beat.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { NodeLogger } from '../../world/logger.ts'
import type { Any } from './any.ts'
import { Connection, type ConnectionOptions } from './connection.ts'
import { refuseMethods } from './errors.ts'
import { queueOf } from './storage/job-place.ts'
import { QueueData } from './storage/queue-data.ts'
import { flowBackend } from './flow-reader.ts'
import type { Telemetry } from './telemetry.ts'
import { warnOfUnknownOption } from './unknown-options.ts'

export interface QueueBaseOptions {
  /** The connection to the store that holds the jobs. See {@link ConnectionOptions}. */
  readonly connection: ConnectionOptions
  /** Queues with different prefixes are different queues. Default `bull`. */
  readonly prefix?: string
  /** A BullMQ telemetry provider that receives spans and metrics. Default: none. */
  readonly telemetry?: Telemetry
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly skipVersionCheck?: boolean
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly skipWaitingForReady?: boolean
}

const commonOptions = [
  ...['connection', 'prefix', 'telemetry', 'defaultJobOptions', 'settings'],
  // These tune BullMQ's use of Redis, and need no counterpart.
  ...['skipVersionCheck', 'skipWaitingForReady', 'skipMetasUpdate'],
  ...['blockingConnection', 'blockingTimeout', 'streams'],
  // @nestjs/bullmq passes its own options on.
  ...['name', 'configKey', 'processors', 'sharedConnection', 'forceDisconnectOnShutdown', 'extraOptions'],
]

const retryMs = 500
const keepAliveMs = 60_000

type Events = Record<string, Any[]>

/** The base class of queues, workers and event listeners. */
export class QueueBase<Options extends QueueBaseOptions = QueueBaseOptions> extends EventEmitter<Events> {
  /** The queue's name. */
  readonly name: string
  readonly qualifiedName: string
  readonly opts: Options
  readonly #connection: Connection
  readonly #closing = new AbortController()
  #data: Promise<QueueData> | undefined
  #world: World | undefined
  closing: Promise<void> | undefined

  static {
    refuseMethods(this, 'trace')
  }

  constructor(name: string, options: Options, ownOptions: readonly string[] = []) {
    super()
    if (typeof name !== 'string' || name === '') throw new Error('Queue name must be provided')
    if (name.includes(':')) throw new Error('Queue name cannot contain :')
    this.#connection = new Connection(options?.connection)
    warnOfUnknownOption(options, [...ownOptions, ...commonOptions])
    this.name = name
    this.opts = options
    this.qualifiedName = `${options.prefix ?? 'bull'}:${name}`
  }

  /** Returns the BullMQ-style key name for `type` in this queue. */
  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`
  }

  /** Returns a minimal backend with which Bull Board reads flows. It has no Redis client. */
  getBackend(): Any {
    return flowBackend(this)
  }

  /** Emits an event. A listener's exception becomes an `error` event, which is logged if nobody listens. */
  override emit(event: string, ...values: Any[]): boolean {
    try {
      return super.emit(event, ...values)
    } catch (error) {
      const world = this.#world ?? { logger: new NodeLogger() }
      const message =
        "a BullMQ queue or worker emitted an error that nothing handled; add an 'error' listener"
      if (event === 'error') logUserError(world, 'warn', message, error, { queue: this.name })
      else this.report(error)
      return event !== 'error'
    }
  }

  /** @internal Opens the store at the first call, and again if that has failed. */
  data(): Promise<QueueData> {
    if (this.#data === undefined && this.closingSignal.aborted)
      return Promise.reject(this.closingSignal.reason as Error)
    this.#data ??= this.#open().catch((error: unknown) => {
      this.#data = undefined
      throw error
    })
    return this.#data
  }

  /** Resolves once the connection is ready. */
  async waitUntilReady(): Promise<void> {
    await this.data()
  }

  /**
   * Closes this object. The last user of a connection closes it too, unless you passed an open `Althing`. Idempotent.
   */
  close(): Promise<void> {
    this.closing ??= this.#close()
    return this.closing
  }

  /** Disconnects by closing this object. */
  async disconnect(): Promise<void> {
    await this.close()
  }

  /** Calls `close()` at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Subclasses stop their work here, before the store is closed. */
  protected async end(): Promise<void> {}

  protected get hasQueue(): boolean {
    return true
  }

  protected get closingSignal(): AbortSignal {
    return this.#closing.signal
  }

  /** @internal Opens the store, and retries for as long as it is unavailable. */
  protected async dataWhenAvailable(): Promise<QueueData> {
    for (;;) {
      try {
        return await this.data()
      } catch (error) {
        if (!isAlthingError(error) || !error.retryable || this.closingSignal.aborted) throw error
        this.report(error)
        if (this.#world !== undefined) await pause(this.#world, retryMs, this.closingSignal)
      }
    }
  }

  /** Emits an error that no caller waits for. */
  protected report(error: unknown): void {
    if (!this.closingSignal.aborted) this.emit('error', error)
  }

  async #open(): Promise<QueueData> {
    const data = QueueData.of(await this.#connection.open(), queueOf(this.qualifiedName))
    if (this.#world === undefined) void this.#keepAlive(data.world)
    this.#world = data.world
    return this.hasQueue ? await data.ready() : data
  }

  /** Keeps the process alive until this object is closed, as BullMQ's connection to Redis does. */
  async #keepAlive(world: World): Promise<void> {
    while (!this.closingSignal.aborted) await pause(forUpkeep(world), keepAliveMs, this.closingSignal, true)
  }

  async #close(): Promise<void> {
    this.emit('closing', 'closing queue')
    await this.end()
    this.#closing.abort(new Error(`${this.constructor.name} ${this.name} is closed`))
    await this.#connection.close().catch(() => {})
    this.emit('closed')
  }
}
