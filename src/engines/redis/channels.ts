import { redisError } from './redis-errors.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { detached } from '../../core/base/async-context.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { ClientFactory } from './library.ts'
import { Link } from './link.ts'

/** How often to subscribe again, which shows whether the connection is alive. */
const checkMs = 5_000
/** This is also how often listeners poll if the server forbids subscriptions. */
const reconnectMs = 250

/** A listener. It is called without a message when messages may have been lost. */
type Hear = (message?: string) => void

/** Shares one Redis connection among many pub/sub channels. It is open while there are listeners. */
export class Channels {
  readonly #world: World
  readonly #factory: ClientFactory
  readonly #listeners = new Map<string, Set<Hear>>()
  #connection: { readonly link: Link; readonly connected: Promise<void> } | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(world: World, factory: ClientFactory) {
    this.#world = world
    this.#factory = factory
  }

  /** Returns a function that unsubscribes. */
  listen(channel: string, hear: Hear): () => void {
    if (this.#isClosed) return () => {}
    const listeners = this.#listeners.get(channel) ?? new Set()
    this.#listeners.set(channel, listeners.add(hear))
    void detached(() => this.#send('subscribe', [channel]))
    return () => {
      if (!listeners.delete(hear) || listeners.size > 0) return
      this.#listeners.delete(channel)
      if (this.#listeners.size === 0) this.#disconnect()
      else void this.#send('unsubscribe', [channel])
    }
  }

  close(): void {
    this.#isClosed = true
    for (const channel of this.#listeners.keys()) this.#notify(channel)
    this.#listeners.clear()
    this.#disconnect()
  }

  async #send(command: 'subscribe' | 'unsubscribe', channels: readonly string[]): Promise<void> {
    if (this.#timer === undefined) this.#checkAfter(checkMs)
    const { link, connected } = (this.#connection ??= this.#connect())
    try {
      await connected
      await link.command(command, channels)
    } catch (error) {
      // The readers' own calls report an outage.
      const failure = redisError(error)
      if (!failure.retryable)
        reportFailure(this.#world, 'could not subscribe to a Redis channel, so readers poll', failure)
      this.#broken(link)
    }
    for (const channel of channels) this.#notify(channel)
  }

  #connect(): { link: Link; connected: Promise<void> } {
    const client = this.#factory()
    const link = new Link(this.#world, client, checkMs)
    client.on('message', (channel, message) => this.#notify(channel as string, message as string))
    client.on('end', () => this.#broken(link))
    return { link, connected: link.connect() }
  }

  #notify(channel: string, message?: string): void {
    for (const hear of this.#listeners.get(channel) ?? []) hear(message)
  }

  #broken(link: Link): void {
    if (this.#connection?.link !== link) return
    this.#disconnect()
    this.#checkAfter(reconnectMs)
  }

  #checkAfter(delayMs: number): void {
    this.#timer = this.#world.timers.after(delayMs, () => {
      this.#timer = undefined
      void this.#send('subscribe', [...this.#listeners.keys()])
    })
  }

  #disconnect(): void {
    const link = this.#connection?.link
    this.#timer?.cancel()
    this.#timer = this.#connection = undefined
    link?.abandon(new Error('the connection to Redis was closed'))
  }
}
