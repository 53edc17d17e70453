import { prefixRange } from '../../core/base/bytes.ts'
import { keepWatching } from '../../core/block/keep-watching.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Store, WatchBatch } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { directPrefix, messagesPrefix } from './bus-keys.ts'
import { messagesIn } from './outbox.ts'

const missedMessage = 'missed messages on the bus because they arrived too fast; they are not redelivered'
const headBytes = 8
/** Bounds the memory of held messages, and their delay if the other watch is stuck. */
const maxHoldMs = 1_000

/** The value of a key under `direct/`: the revision of the sender's last broadcast, then the batch. */
export function directValue(afterRevision: number, batch: Uint8Array): Uint8Array {
  const head = Buffer.alloc(headBytes)
  head.writeDoubleBE(afterRevision)
  return Buffer.concat([head, batch])
}

// The receiving side of `StoredBroadcast`. It watches broadcasts, and the messages to one address. Those are held
// until their sender's earlier broadcasts have arrived on the other watch.
export class StoredListener {
  readonly #store: Store
  readonly #world: World
  readonly #hear: (message: Uint8Array) => void
  readonly #signal: AbortSignal
  readonly #held: { readonly afterRevision: number; readonly batch: Uint8Array }[] = []
  #revision = 0
  #timer: Timer | undefined

  constructor(store: Store, world: World, hear: (message: Uint8Array) => void, signal: AbortSignal) {
    this.#store = store
    this.#world = world
    this.#hear = hear
    this.#signal = signal
    signal.addEventListener('abort', () => this.#timer?.cancel())
  }

  /** Resolves once both watches are established. */
  async start(address: string): Promise<void> {
    await Promise.all([
      this.#watch(messagesPrefix, (revision, value) => {
        if (value !== undefined) this.#deliver(value)
        this.#revision = revision
        this.#release(revision)
      }),
      this.#watch(`${directPrefix}${address}/`, (_, value) => {
        if (value === undefined || value.length < headBytes) return
        const afterRevision = new DataView(value.buffer, value.byteOffset).getFloat64(0)
        this.#held.push({ afterRevision, batch: value.subarray(headBytes) })
        this.#release(this.#revision)
      }),
    ])
  }

  #watch(prefix: string, take: (revision: number, value?: Uint8Array) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const onBatch = (batch: WatchBatch): void => {
        resolve()
        // The keys of a resync are skipped, since they may have been delivered before.
        if (batch.kind === 'resync') this.#world.logger.log('warn', missedMessage, { reason: batch.reason })
        if (batch.kind !== 'events') return take(batch.revision)
        for (const event of batch.events) if (event.type === 'put') take(event.kv.modRevision, event.kv.value)
      }
      void keepWatching({
        store: this.#store,
        world: this.#world,
        range: prefixRange(prefix),
        signal: this.#signal,
        failure: 'could not read messages from the bus; retrying',
        resumes: true,
        onBatch,
        onError: (error) => reject(asAlthingError(error)),
      })
    })
  }

  /** Delivers the held messages that follow broadcasts up to this revision. The timer restarts on any progress. */
  #release(upTo: number): void {
    const firstHeld = this.#held.findIndex(({ afterRevision }) => afterRevision > upTo)
    for (const { batch } of this.#held.splice(0, firstHeld < 0 ? Infinity : firstHeld)) this.#deliver(batch)
    if (firstHeld !== 0) {
      this.#timer?.cancel()
      this.#timer = undefined
    }
    if (firstHeld >= 0) this.#timer ??= this.#world.timers.after(maxHoldMs, () => this.#release(Infinity))
  }

  #deliver(batch: Uint8Array): void {
    for (const message of messagesIn(batch)) this.#hear(message)
  }
}
