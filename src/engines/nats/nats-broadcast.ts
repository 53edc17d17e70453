import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Broadcast, CallOptions, StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { defaultTimeoutMs, withDeadline } from '../../cluster/store/deadline.ts'
import { assertMessageFits } from '../../cluster/store/message-size.ts'
import { natsError } from './nats-errors.ts'
import type { NatsConnection } from './nats-library.ts'

export interface NatsBroadcastParts {
  readonly world: World
  readonly connection: NatsConnection
  readonly subject: string
  readonly capabilities: StoreCapabilities
  readonly timeoutMs?: number
}

/** Broadcasts on a NATS subject that no stream keeps. The library resubscribes after a lost connection. */
export class NatsBroadcast implements Broadcast {
  readonly #parts: NatsBroadcastParts
  readonly #subscriptions = new Set<{ unsubscribe(): void }>()
  #refusals = 0
  #isWatching = false
  #isClosed = false

  constructor(parts: NatsBroadcastParts) {
    this.#parts = parts
  }

  async send(message: Uint8Array, options: CallOptions = {}): Promise<void> {
    const { connection, subject, capabilities } = this.#parts
    assertMessageFits(message, capabilities)
    await this.#confirmed(options, () => connection.publish(subject, new Uint8Array(message)))
  }

  async listen(hear: (message: Uint8Array) => void, options: CallOptions = {}): Promise<() => void> {
    const { connection, subject } = this.#parts
    let subscription: { unsubscribe(): void } | undefined
    const stop = (): void => {
      if (subscription === undefined || !this.#subscriptions.delete(subscription)) return
      subscription.unsubscribe()
    }
    try {
      await this.#confirmed(options, () => {
        subscription = connection.subscribe(subject, {
          callback: (error, message) => {
            if (error === null) hear(message.data)
          },
        })
        this.#subscriptions.add(subscription)
      })
    } catch (error) {
      stop()
      throw error
    }
    return stop
  }

  close(): void {
    this.#isClosed = true
    for (const subscription of this.#subscriptions) subscription.unsubscribe()
    this.#subscriptions.clear()
  }

  /** Runs `send`, and resolves once the server has taken it. A refusal arrives before the answer to the flush. */
  async #confirmed(options: CallOptions, send: () => void): Promise<void> {
    const { world, connection, subject, timeoutMs = defaultTimeoutMs } = this.#parts
    if (this.#isClosed) throw closedError('none')
    this.#watchRefusals()
    const refusals = this.#refusals
    const bound = { timeoutMs: options.timeoutMs ?? timeoutMs, outcome: () => 'unknown' as const }
    await withDeadline<void>(world, options, bound, ({ resolve, reject }) => {
      const flushed = async (): Promise<void> => {
        send()
        await connection.flush()
        // The library delivers the status through a queue, so wait a turn.
        await new Promise<void>((next) => world.timers.immediate(next))
        if (this.#refusals > refusals) throw refusedOn(subject)
      }
      flushed().then(resolve, (error: unknown) => reject(natsError(error)))
    })
  }

  #watchRefusals(): void {
    if (this.#isWatching) return
    this.#isWatching = true
    const { connection, subject } = this.#parts
    const watch = async (): Promise<void> => {
      for await (const { type, error } of connection.status()) {
        if (this.#isClosed) return
        if (type === 'error' && error?.subject === subject) this.#refusals++
      }
    }
    void watch()
  }
}

function refusedOn(subject: string): AlthingError {
  return refusal('permission-denied', `the user may not publish and subscribe on '${subject}'`, { subject })
}
