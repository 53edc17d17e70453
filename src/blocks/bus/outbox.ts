import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { detached } from '../../core/base/async-context.ts'
import { Batcher } from '../../core/base/batcher.ts'
import { listenForAbort } from '../../core/base/listen-for-abort.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

export interface OutboxOptions {
  readonly world: World
  /** The maximum size of one batch. */
  readonly bytesMax: number
  /** Rejects with an `AlthingError`. */
  readonly write: (batch: readonly Outgoing[]) => Promise<void>
}

export interface Outgoing {
  readonly message: Uint8Array
  readonly to?: string | undefined
}

interface Waiting extends Outgoing {
  readonly written: PromiseWithResolvers<void>
  state: 'waiting' | 'sent' | 'given-up'
}

const headBytes = 4
/** If more than this waits to be sent, `send` fails with `overloaded`. */
const maxWaitingBytes = 64 * 1024 * 1024
const defaultTimeoutMs = 5_000

/** Batches outgoing bus messages, in order. Those that arrive during one write go out together in the next. */
export class Outbox {
  readonly #options: OutboxOptions
  readonly #waiting: Batcher<Waiting>
  readonly #bursts: BurstTracker

  constructor(options: OutboxOptions) {
    this.#options = options
    this.#bursts = new BurstTracker(options.world)
    this.#waiting = new Batcher({
      lanes: 1,
      bytesMax: options.bytesMax,
      bytesOf: ({ message }) => headBytes + message.length,
      maxCount: (waiting) => waiting.length,
      defer: (start) => detached(() => void Promise.resolve().then(start)),
      run: (taken) => this.#write(taken.filter(({ state }) => state === 'waiting')),
    })
  }

  async send({ message, to }: Outgoing, options: CallOptions): Promise<void> {
    const { signal, timeoutMs = defaultTimeoutMs } = options
    const limit = this.#options.bytesMax - headBytes
    if (message.length > limit) {
      const text = `the message has ${message.length} bytes, but at most ${limit} are allowed`
      throw refusal('too-large', text, { limit })
    }
    const bytes = this.#waiting.bytes - headBytes * this.#waiting.length
    if (bytes + message.length > maxWaitingBytes) {
      const text = `${bytes} bytes of messages are already waiting to be sent; publish more slowly`
      throw refusal('overloaded', text, { limit: maxWaitingBytes })
    }
    const waiting: Waiting = { message, to, written: Promise.withResolvers(), state: 'waiting' }
    // No `AbortSignal` is created here: on Node.js 20, one costs more than the rest of a message.
    const giveUp = (code: 'aborted' | 'timeout', text: string): void => {
      const outcome = waiting.state === 'sent' ? 'unknown' : 'none'
      waiting.state = 'given-up'
      waiting.written.reject(new AlthingError(code, text, { outcome }))
    }
    const onAbort = (): void => giveUp('aborted', 'the call was aborted by its signal')
    const pending = this.#bursts.begin(options)
    const timer = pending.after(timeoutMs, () =>
      giveUp('timeout', `the message could not be written within ${timeoutMs} ms`),
    )
    const unlisten = signal && listenForAbort(signal, onAbort)
    try {
      if (signal?.aborted === true) onAbort()
      else this.#waiting.add(waiting)
      await waiting.written.promise
      pending.answered()
    } finally {
      pending.end()
      timer.cancel()
      unlisten?.()
    }
  }

  async #write(batch: readonly Waiting[]): Promise<void> {
    if (batch.length === 0) return
    for (const each of batch) each.state = 'sent'
    try {
      await this.#options.write(batch)
      for (const { written } of batch) written.resolve()
    } catch (error) {
      for (const { written } of batch) written.reject(error)
    }
  }
}

/** Encodes a batch: each message follows its length. */
export function batchOf(messages: readonly Outgoing[]): Uint8Array {
  const parts = messages.flatMap(({ message }) => {
    const head = Buffer.alloc(headBytes)
    head.writeUInt32BE(message.length)
    return [head, message]
  })
  return Buffer.concat(parts)
}

export function* messagesIn(batch: Uint8Array): Generator<Uint8Array> {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length)
  for (let at = 0; at + headBytes <= batch.length;) {
    const end = at + headBytes + view.getUint32(at)
    yield batch.subarray(at + headBytes, end)
    at = end
  }
}
