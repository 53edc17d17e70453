import type { Broadcast, StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { assertMessageFits } from '../../cluster/store/message-size.ts'

/** Broadcasts messages to the clients of a store within one process. */
export class LocalBroadcast implements Broadcast {
  readonly #world: World
  readonly #capabilities: StoreCapabilities
  readonly #listeners = new Set<(message: Uint8Array) => void>()
  #isClosed = false

  constructor(world: World, capabilities: StoreCapabilities) {
    this.#world = world
    this.#capabilities = capabilities
  }

  async send(message: Uint8Array): Promise<void> {
    if (this.#isClosed) throw closedError('none')
    assertMessageFits(message, this.#capabilities)
    const sent = new Uint8Array(message)
    const listeners = [...this.#listeners]
    this.#world.timers.immediate(() => {
      for (const hear of listeners) if (this.#listeners.has(hear)) hear(sent)
    })
  }

  async listen(hear: (message: Uint8Array) => void): Promise<() => void> {
    if (this.#isClosed) throw closedError()
    const listener = (message: Uint8Array): void => hear(message)
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  close(): void {
    this.#isClosed = true
    this.#listeners.clear()
  }
}
