import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { withDefaults } from '../../../core/base/with-defaults.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { retry, settledWithin } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type BridgedMessage, type BridgeEnd, type BridgePlace, isRefused } from './bridge-end.ts'
import { type BridgedQueue, QueueEnd } from './queue-end.ts'
import { detached } from '../../../core/base/async-context.ts'

export interface BridgeOptions {
  /** The source: an Althing queue, or a queue of another broker (see {@link rabbit}). */
  readonly from: BridgedQueue | BridgePlace
  /** The destination: an Althing queue, or a queue of another broker. */
  readonly to: BridgedQueue | BridgePlace
  /** The maximum number of messages in flight. Use 1 to preserve their order. Default 100. */
  readonly concurrency?: number
  /** Gives up waiting for the first connection. */
  readonly signal?: AbortSignal
}

const forever = { timeoutMs: Infinity, backoff: { minMs: 100, maxMs: 5_000 } }
/** When a bridge closes, the messages in flight have this long to arrive. */
const graceMs = 5_000

/** Moves messages from one queue to another until it is closed. */
export class Bridge {
  readonly #world: World
  readonly #ends: readonly [BridgeEnd, BridgeEnd]
  readonly #closing = sharedAbortController()
  readonly #running: Promise<void>
  #closed: Promise<void> | undefined
  #moved = 0
  #isStuck = false

  constructor(world: World, from: BridgeEnd, to: BridgeEnd, concurrency: number) {
    this.#world = world
    this.#ends = [from, to]
    this.#running = detached(() =>
      from.receive((message, lost) => detached(() => this.#move(to, message, lost)), {
        concurrency,
        signal: this.#closing.signal,
      }),
    )
  }

  /** The number of messages delivered since the bridge was opened. */
  get moved(): number {
    return this.#moved
  }

  /**
   * Stops taking messages, and waits up to 5 seconds for those in flight. Undelivered messages stay at the
   * source. Idempotent.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #move(to: BridgeEnd, message: BridgedMessage, lost: AbortSignal): Promise<void> {
    const mayRepeat = (error: unknown): boolean => {
      if (isRefused(error) || lost.aborted) return false
      const warning = 'a queue bridge could not deliver a message; retrying'
      if (!this.#isStuck) logUserError(this.#world, 'warn', warning, error, { id: message.id })
      this.#isStuck = true
      return true
    }
    const { signal } = this.#closing
    await retry(this.#world, () => to.send(message), { ...forever, mayRepeat, signal })
    this.#isStuck = false
    this.#moved += 1
  }

  async #close(): Promise<void> {
    this.#closing.abort()
    await settledWithin(this.#world, this.#running, graceMs)
    await Promise.all(this.#ends.map((end) => end.close()))
    await this.#running
  }
}

/** Resolves once both sides are connected. It retries a side that cannot be reached yet. */
export async function openBridge(given: BridgeOptions & { readonly world: World }): Promise<Bridge> {
  const { world, ...options } = given
  const { concurrency } = withDefaults({ concurrency: 100 }, options)
  wholeNumber('concurrency', concurrency, 1, 10_000)
  const from = await connected(world, 'from', options)
  try {
    return new Bridge(world, from, await connected(world, 'to', options), concurrency)
  } catch (error) {
    await from.close()
    throw error
  }
}

async function connected(
  world: World,
  role: 'from' | 'to',
  { [role]: place, signal }: BridgeOptions,
): Promise<BridgeEnd> {
  if (!('connect' in place)) return new QueueEnd(place)
  const mayRepeat = (error: unknown): boolean => {
    if (!isAlthingError(error) || !error.retryable) return false
    const message = 'a queue bridge could not connect to its broker; retrying'
    world.logger.log('warn', message, { error: error.message })
    return true
  }
  return await retry(world, () => place.connect(world, role), { ...forever, mayRepeat, signal })
}
