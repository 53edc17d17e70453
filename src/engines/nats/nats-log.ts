import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { randomId } from '../../core/block/names.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { firstToFollow } from './first-to-follow.ts'
import { refusedFlowControl } from './flow-control.ts'
import { protocolBytes } from './nats-capabilities.ts'
import { natsError } from './nats-errors.ts'
import { NatsConsumer } from './nats-consumer.ts'
import type { JetStreamClient, JetStreamManager, NatsConnection } from './nats-library.ts'
import { NatsSnapshots } from './nats-snapshots.ts'
import type { StoreStreams } from './nats-streams.ts'
import type { LogHandler, LogState, SharedLog, SnapshotManifest } from './shared-log.ts'

const attemptMs = 2_000
/** The payload limit to assume if the server reports none. */
const payloadBytesDefault = 1024 * 1024

export interface NatsLogOptions {
  readonly world: World
  readonly connection: NatsConnection
  readonly client: JetStreamClient
  readonly manager: JetStreamManager
  readonly streams: StoreStreams
  /** True if this engine opened the connection. It is then closed with the log, and reopened when it goes silent. */
  readonly ownsConnection: boolean
}

/** {@link SharedLog} as one stream of JetStream, with a second one for the snapshots. */
export class NatsLog implements SharedLog {
  readonly #options: NatsLogOptions
  readonly #snapshots: NatsSnapshots
  readonly #consumers = new Set<NatsConsumer>()
  /** Fires when the connection is lost, and is then replaced. */
  #lost = sharedAbortController()
  readonly #inbox: string
  #inboxes = 0
  #isConnected = true
  #isClosed = false
  #onConnected: () => void = () => undefined

  constructor(options: NatsLogOptions) {
    this.#options = options
    this.#snapshots = new NatsSnapshots(options)
    const prefix = options.connection.options?.inboxPrefix ?? '_INBOX'
    this.#inbox = `${prefix}.althing${randomId(options.world, 12)}`
    void this.#watchConnection()
  }

  get messageBytesMax(): number {
    return (this.#options.connection.info?.max_payload ?? payloadBytesDefault) - protocolBytes
  }

  get isConnected(): boolean {
    return this.#isConnected
  }

  /** Fires when the current connection is lost. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  onConnected(handler: () => void): void {
    this.#onConnected = handler
  }

  state(): Promise<LogState> {
    const { manager, streams } = this.#options
    return this.attempt(async () => {
      const { created, state } = await manager.streams.info(streams.log)
      const { first_seq: first, last_seq: last } = state
      // An empty stream reports 0 before its first message, and one more than the last after a purge.
      return { identity: created, first: Math.max(1, first), last }
    })
  }

  append(data: Uint8Array, expect?: { readonly lastSequence: number }): Promise<number> {
    const { client, streams } = this.#options
    return this.attempt(async () => {
      const options = { timeout: attemptMs, retries: 1, expect }
      return (await client.publish(streams.logSubject, data, options)).seq
    })
  }

  appendAfter(lastSequence: number, data: Uint8Array): Promise<number> {
    return this.append(data, { lastSequence })
  }

  follow(from: number, handler: LogHandler): () => void {
    return firstToFollow(this.#options.world.timers, (each) => this.#consume(from, each), handler)
  }

  #consume(from: number, handler: LogHandler): () => void {
    const { world, connection, manager, streams } = this.#options
    const consumer = new NatsConsumer({
      world,
      connection,
      manager,
      stream: streams.log,
      from,
      inbox: `${this.#inbox}.${++this.#inboxes}`,
      handler: {
        following: () => handler.following(),
        message: (message) => handler.message(message),
        ended: (error) => {
          this.#consumers.delete(consumer)
          handler.ended(error)
        },
      },
      silent: () => this.#reconnect(),
    })
    this.#consumers.add(consumer)
    if (this.#isConnected) consumer.start()
    else world.timers.immediate(() => consumer.end(disconnected('none')))
    return () => {
      consumer.stop()
      this.#consumers.delete(consumer)
    }
  }

  purge(sequence: number): Promise<void> {
    const { manager, streams } = this.#options
    return this.attempt(async () => {
      // The server keeps the message with the given sequence number.
      await manager.streams.purge(streams.log, { seq: sequence + 1 })
    })
  }

  snapshots(): Promise<readonly SnapshotManifest[]> {
    return this.attempt(() => this.#snapshots.list())
  }

  readSnapshot(manifest: SnapshotManifest): AsyncIterable<Uint8Array> {
    return this.#snapshots.read(manifest)
  }

  saveSnapshot(
    manifest: Omit<SnapshotManifest, 'chunks' | 'bytes'>,
    chunks: Iterable<Uint8Array>,
  ): Promise<boolean> {
    return this.attempt(() => this.#snapshots.save(manifest, chunks))
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#lose()
    const { connection, ownsConnection } = this.#options
    if (ownsConnection && !connection.isClosed()) await connection.close().catch(() => undefined)
  }

  /** Makes one request, which fails when the connection is lost. */
  async attempt<T>(call: () => Promise<T>): Promise<T> {
    if (!this.#isConnected) throw disconnected('none')
    try {
      return await untilAborted(call(), this.#lost.signal, () => disconnected('unknown'))
    } catch (error) {
      throw natsError(error)
    }
  }

  async #watchConnection(): Promise<void> {
    const { connection, streams } = this.#options
    for await (const status of connection.status()) {
      const { type } = status
      if (this.#isClosed) return
      if (type === 'disconnect' || type === 'close') this.#lose()
      else if (type === 'reconnect') {
        this.#isConnected = true
        this.#onConnected()
      } else if (type === 'error') {
        const refusal = refusedFlowControl(status, streams.log)
        if (refusal !== undefined) for (const consumer of [...this.#consumers]) consumer.end(refusal)
      }
    }
    this.#lose()
  }

  #lose(): void {
    this.#isConnected = false
    this.#lost.abort()
    this.#lost = sharedAbortController()
    for (const consumer of [...this.#consumers]) {
      if (this.#isClosed) consumer.stop()
      else consumer.end(disconnected('unknown'))
    }
  }

  #reconnect(): void {
    const { connection, ownsConnection } = this.#options
    if (ownsConnection && this.#isConnected && !this.#isClosed) connection.reconnect().catch(() => undefined)
  }
}

function disconnected(outcome: 'none' | 'unknown'): AlthingError {
  return new AlthingError('unavailable', 'the connection to NATS is lost', { outcome })
}
