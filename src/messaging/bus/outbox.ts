import { detached } from '../../base/async-context.ts'
import { createDeferred, type Deferred } from '../../base/deferred.ts'
import { AlthingError, refusal } from '../../contracts/errors.ts'
import type { CallOptions } from '../../contracts/store.ts'
import { untilAborted, WaitLimit } from '../../contracts/waiting.ts'
import type { World } from '../../contracts/world.ts'

export interface OutboxOptions {
  readonly world: World
  /** Of one batch. */
  readonly bytesMax: number
  /** Rejects with an `AlthingError`. */
  readonly write: (batch: Uint8Array) => Promise<void>
}

interface Waiting {
  readonly message: Uint8Array
  readonly written: Deferred<void>
  state: 'waiting' | 'sent' | 'given-up'
}

const headBytes = 4
/** Of what waits. Past it: `overloaded`. */
const waitingBytesMax = 64 * 1024 * 1024
const timeoutMsDefault = 5_000

/** What gathers while a batch is being written goes out together in the next: so many messages cost one write, and keep their order. */
export class Outbox {
  readonly #options: OutboxOptions
  #waiting: Waiting[] = []
  #bytes = 0
  #isWriting = false

  constructor(options: OutboxOptions) {
    this.#options = options
  }

  async send(message: Uint8Array, { signal, timeoutMs = timeoutMsDefault }: CallOptions): Promise<void> {
    const limit = this.#options.bytesMax - headBytes
    if (message.length > limit)
      throw refusal(
        'too-large',
        `the message has ${message.length} bytes, but at most ${limit} are allowed`,
        {
          limit,
        },
      )
    if (this.#bytes + message.length > waitingBytesMax)
      throw refusal('overloaded', `${this.#bytes} bytes of messages wait for the store already`, {
        limit: waitingBytesMax,
      })
    const waiting: Waiting = { message, written: createDeferred(), state: 'waiting' }
    const failure = (code: 'aborted' | 'timeout', text: string): AlthingError => {
      const outcome = waiting.state === 'sent' ? 'unknown' : 'none'
      waiting.state = 'given-up'
      return new AlthingError(code, text, { outcome })
    }
    const wait = new WaitLimit()
      .endWith(signal, () => failure('aborted', 'the call was aborted by its signal'))
      .endAfter(this.#options.world, timeoutMs, () =>
        failure('timeout', `the message could not be written within ${timeoutMs} ms`),
      )
    try {
      wait.throwIfEnded()
      this.#waiting.push(waiting)
      this.#bytes += message.length
      if (!this.#isWriting) void detached(() => this.#write())
      await untilAborted(waiting.written.promise, wait.signal, ({ reason }) => reason)
    } finally {
      wait.dispose()
    }
  }

  async #write(): Promise<void> {
    this.#isWriting = true
    // What is sent in the same turn of the loop goes out together.
    await Promise.resolve()
    while (this.#waiting.length > 0) {
      const batch = this.#take()
      if (batch.length === 0) continue
      try {
        await this.#options.write(batchOf(batch.map(({ message }) => message)))
        for (const { written } of batch) written.resolve()
      } catch (error) {
        for (const { written } of batch) written.reject(error)
      }
    }
    this.#isWriting = false
  }

  #take(): readonly Waiting[] {
    let bytes = 0
    let count = 0
    for (const { message } of this.#waiting) {
      bytes += headBytes + message.length
      if (bytes > this.#options.bytesMax) break
      count++
    }
    const taken = this.#waiting.splice(0, count)
    for (const { message } of taken) this.#bytes -= message.length
    const batch = taken.filter(({ state }) => state === 'waiting')
    for (const each of batch) each.state = 'sent'
    return batch
  }
}

/** Each message after its length. */
function batchOf(messages: readonly Uint8Array[]): Uint8Array {
  const parts = messages.flatMap((message) => {
    const head = Buffer.alloc(headBytes)
    head.writeUInt32BE(message.length)
    return [head, message]
  })
  return Buffer.concat(parts)
}

export function* messagesIn(batch: Uint8Array): Generator<Uint8Array> {
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length)
  for (let at = 0; at + headBytes <= batch.length; ) {
    const end = at + headBytes + view.getUint32(at)
    yield batch.subarray(at + headBytes, end)
    at = end
  }
}
