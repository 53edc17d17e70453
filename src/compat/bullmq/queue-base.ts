import { EventEmitter } from 'node:events'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Any } from './any.ts'
import { Connection, type ConnectionOptions } from './connection.ts'
import { lacking, refuseMethods } from './lacking.ts'
import { QueueData } from './queue-data.ts'

export interface QueueBaseOptions {
  /** Where the jobs are: see {@link ConnectionOptions}. */
  readonly connection: ConnectionOptions
}

/** BullMQ's events that never come here. */
const neverEmitted = new Set([
  'ioredis:close',
  'lockRenewalFailed',
  'locksRenewed',
  'deduplicated',
  'duplicated',
])

const keepAliveMs = 60_000

type Events = Record<string, Any[]>

/** What queues, workers and the like have in common. */
export class QueueBase extends EventEmitter<Events> {
  readonly name: string
  readonly #connection: Connection
  readonly #closing = new AbortController()
  #data: Promise<QueueData> | undefined
  closing: Promise<void> | undefined

  static {
    refuseMethods(this, 'getBackend trace')
  }

  constructor(name: string, connection: ConnectionOptions) {
    super()
    if (typeof name !== 'string' || name === '') throw new Error('Queue name must be provided')
    if (name.includes(':')) throw new Error('Queue name cannot contain :')
    this.name = name
    this.#connection = new Connection(connection)
    this.on('newListener', (event: string) => {
      if (neverEmitted.has(event)) throw lacking(`the event ${event}`)
    })
  }

  get qualifiedName(): string {
    return `bull:${this.name}`
  }

  /** What a listener throws is an error of this queue, and none of the job that the event tells of. */
  override emit(event: string, ...values: Any[]): boolean {
    if (event === 'newListener' || event === 'error') return super.emit(event, ...values)
    try {
      return super.emit(event, ...values)
    } catch (error) {
      this.report(error)
      return true
    }
  }

  /** Opens the store at the first call, and again where that has failed. */
  data(): Promise<QueueData> {
    if (this.closingSignal.aborted) return Promise.reject(this.closingSignal.reason as Error)
    this.#data ??= this.#connection.open().then(
      (althing) => {
        void this.#keepAlive(althing.world)
        return QueueData.of(althing, this.name)
      },
      (error: unknown) => {
        this.#data = undefined
        throw error
      },
    )
    return this.#data
  }

  async waitUntilReady(): Promise<void> {
    await this.data()
  }

  /** Idempotent. The store is closed with the last that uses it, unless it was given open. */
  close(): Promise<void> {
    this.closing ??= this.#close()
    return this.closing
  }

  async disconnect(): Promise<void> {
    await this.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Of subclasses: what ends before the store is closed. */
  protected async end(): Promise<void> {}

  protected get closingSignal(): AbortSignal {
    return this.#closing.signal
  }

  /** Opens the store, however long that takes. */
  protected async dataWhenever(): Promise<QueueData> {
    for (;;) {
      try {
        return await this.data()
      } catch (error) {
        if (!isAlthingError(error) || !error.retryable || this.closingSignal.aborted) throw error
        this.report(error)
      }
    }
  }

  /** An error that no caller waits for. Without a listener it is logged, and ends no process. */
  protected report(error: unknown): void {
    if (this.listenerCount('error') > 0) this.emit('error', error)
    else
      void this.#data?.then(
        ({ world }) => logUserError(world, 'warn', 'a queue has failed', error, { queue: this.name }),
        () => {},
      )
  }

  /** As with a connection to a Redis, the process lives until this is closed, on every engine. */
  async #keepAlive(world: World): Promise<void> {
    while (!this.closingSignal.aborted) await pause(world, keepAliveMs, this.closingSignal, true)
  }

  async #close(): Promise<void> {
    this.emit('closing', 'closing')
    await this.end()
    this.#closing.abort(new Error(`${this.constructor.name} ${this.name} is closed`))
    await this.#connection.close().catch(() => {})
    this.emit('closed')
  }
}
