import { Backoff } from '../../core/base/backoff.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { asAlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import {
  type Broadcast,
  type CallOptions,
  limitsOf,
  type Store,
  type WatchBatch,
} from '../../core/contracts/store.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { randomId } from '../../core/block/names.ts'
import { messagesPrefix } from './bus-keys.ts'
import { messagesIn, Outbox } from './outbox.ts'

const ttl = '10s'
const pauses = { minMs: 50, maxMs: 2_000 }

/** Broadcasts over any store: each sender overwrites one key on its lease, and who listens watches them all. So messages cost one write at most, and nothing is left behind. */
export class StoredBroadcast implements Broadcast {
  readonly #store: Store
  readonly #world: World
  readonly #keeper: LeaseKeeper
  readonly #key: string
  readonly #outbox: Outbox
  #leasing: Promise<KeptLease> | undefined
  #isClosed = false

  constructor(store: Store, world: World, keeper: LeaseKeeper) {
    this.#store = store
    this.#world = world
    this.#keeper = keeper
    this.#key = messagesPrefix + randomId(world)
    const bytesMax = limitsOf(store.capabilities).valueBytesMax
    this.#outbox = new Outbox({ world, bytesMax, write: (batch) => this.#write(batch) })
  }

  async send(message: Uint8Array, options: CallOptions = {}): Promise<void> {
    await this.#outbox.send(message, options)
  }

  async listen(hear: (message: Uint8Array) => void, { signal }: CallOptions = {}): Promise<() => void> {
    const ending = new AbortController()
    const listening = createDeferred<void>()
    void this.#follow(hear, listening, ending.signal)
    try {
      await untilAborted(listening.promise, signal)
    } catch (error) {
      ending.abort()
      throw error
    }
    return () => ending.abort()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const lease = await this.#leasing?.catch(() => undefined)
    await lease?.release().catch(() => {})
  }

  async #write(batch: Uint8Array): Promise<void> {
    const put = { op: 'put', key: this.#key, value: batch } as const
    try {
      await this.#store.txn({ then: [{ ...put, lease: (await this.#lease()).id }] })
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      this.#leasing = undefined
      await this.#store.txn({ then: [{ ...put, lease: (await this.#lease()).id }] })
    }
  }

  async #lease(): Promise<KeptLease> {
    if (this.#isClosed) throw refusal('closed', 'the bus was closed')
    const leasing = this.#leasing ?? this.#keeper.keep(ttl)
    this.#leasing = leasing
    try {
      const lease = await leasing
      if (lease.isValid) return lease
    } catch (error) {
      if (this.#leasing === leasing) this.#leasing = undefined
      throw error
    }
    if (this.#leasing === leasing) this.#leasing = undefined
    return await this.#lease()
  }

  async #follow(
    hear: (message: Uint8Array) => void,
    listening: Deferred<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const backoff = new Backoff(this.#world.random, pauses)
    let fromRevision: number | undefined
    while (!signal.aborted) {
      try {
        const watch = this.#store.watch({ ...prefixRange(messagesPrefix), fromRevision, signal })
        for await (const batch of watch) {
          if (signal.aborted) return
          fromRevision = batch.revision + 1
          listening.resolve()
          backoff.reset()
          this.#deliver(batch, hear)
        }
      } catch (cause) {
        const error = asAlthingError(cause)
        listening.reject(error)
        if (error.code === 'closed') return
        await loopFailed(this.#world, signal, 'could not read messages from the bus; retrying', error)
      }
      await pause(this.#world, backoff.nextMs(), signal)
    }
  }

  #deliver(batch: WatchBatch, hear: (message: Uint8Array) => void): void {
    if (batch.kind === 'events') {
      for (const event of batch.events)
        if (event.type === 'put') for (const message of messagesIn(event.kv.value)) hear(message)
    } else if (batch.kind === 'resync') {
      // What is there may have been heard before.
      this.#world.logger.log(
        'warn',
        'missed messages on the bus because they arrived too fast; they are not redelivered',
        {
          reason: batch.reason,
        },
      )
    }
  }
}
