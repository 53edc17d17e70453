import type { World } from '../../../../core/contracts/world.ts'
import type { ClientFactory, RedisClient } from '../../../../engines/redis/library.ts'

/** After a connection has broken, the next is not made sooner. Readers look by themselves meanwhile. */
const reconnectMs = 200

interface Listener {
  readonly client: RedisClient
  readonly connected: Promise<void>
  readonly channels: Set<string>
}

/** A connection that hears of appends to the partitions on which this log has waited. */
export class AppendChannels {
  readonly #world: World
  readonly #factory: ClientFactory
  readonly #wake: (channel: string) => void
  #listener: Listener | undefined
  #notBeforeMs = 0

  /** `wake` is also called when a channel begins or ceases to be heard: a notice may have been missed. */
  constructor(world: World, factory: ClientFactory, wake: (channel: string) => void) {
    this.#world = world
    this.#factory = factory
    this.#wake = wake
  }

  hear(channel: string): void {
    if (this.#world.clock.monotonicMs() < this.#notBeforeMs) return
    this.#listener ??= this.#connect()
    const { client, connected, channels } = this.#listener
    if (channels.has(channel)) return
    channels.add(channel)
    connected
      .then(() => client.subscribe(channel))
      .then(
        () => this.#wake(channel),
        () => client.disconnect(),
      )
  }

  close(): void {
    this.#notBeforeMs = Infinity
    this.#listener?.client.disconnect()
  }

  #connect(): Listener {
    const client = this.#factory()
    const channels = new Set<string>()
    client.on('error', () => undefined)
    client.on('message', (channel) => this.#wake(channel as string))
    client.on('end', () => {
      if (this.#listener?.client !== client) return
      this.#listener = undefined
      this.#notBeforeMs = Math.max(this.#notBeforeMs, this.#world.clock.monotonicMs() + reconnectMs)
      for (const channel of channels) this.#wake(channel)
    })
    return { client, channels, connected: client.connect() }
  }
}
