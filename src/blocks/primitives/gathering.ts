import { withAnySignal } from '../../core/base/any-signal.ts'
import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import { isAsRead, kvsOf, writtenAt } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause, untilAborted, type WaitLimit } from '../../core/contracts/waiting.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { lostError } from '../../core/leases/loss-cause.ts'
import { randomId } from '../../core/block/names.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { byCreation } from '../../core/block/range-pages.ts'

interface PartyEntry {
  /** How many it waits for, itself among them. */
  readonly parties: number
  /** It has been let through, as this one in the order of arrival. */
  readonly index?: number
}

export interface GatheringOptions extends StoreParts {
  readonly range: KeySpan
  /** Named in errors: `barrier "start"`. */
  readonly what: string
  readonly parties: number
  readonly lease: KeptLease
  /** Nobody is let through before all of the former generation have left. */
  readonly isDouble: boolean
}

/** The result of passing a barrier. */
export interface Passage {
  /** Identifies the round: the store revision at which the barrier opened. */
  readonly generation: number
  /** This party's position in the order of arrival, from 0. */
  readonly index: number
}

/** So long is the opening left to the party that came last; then the others open, too. */
const openAfterMs = 1_000
const cleanupTimeoutMs = 1_000

/**
 * One party of a barrier. Each has a key on its own lease; when as many stand as are waited for, one transaction, which compares that each of them still stands,
 * marks them all as let through: so a barrier never opens with a party that is dead by the store's order, and nobody is let through alone.
 */
export class Gathering {
  readonly #options: GatheringOptions
  readonly #key: ByteString
  readonly #following = new AbortController()
  #kvs: ReadonlyMap<ByteString, KeyValue> | undefined
  #changed: Deferred<void> = createDeferred()
  #failure: { readonly error: unknown } | undefined
  #token = 0

  constructor(options: GatheringOptions) {
    this.#options = options
    this.#key = options.range.key + randomId(options.world)
  }

  /** Resolves when all are there: with the revision at which they were let through, the same for all, and the own place in the order of arrival. */
  async untilAllAreThere(limit: WaitLimit): Promise<Passage> {
    const { lease, isDouble } = this.#options
    limit.endWith(lease.lost, (signal) => placeLost(this.#options.what, signal.reason))
    try {
      await untilAborted(this.#arrive(), limit.signal, (signal) => signal.reason)
      this.#follow()
      const passage = await untilAborted(this.#untilIn(limit.signal), limit.signal, (signal) => signal.reason)
      // After a stall this may come before the timer that tells of the loss; and by then the next generation may be in.
      if (isDouble && !lease.isValid) return await untilAborted(never(), limit.signal, ({ reason }) => reason)
      return passage
    } catch (error) {
      const passed = await this.#stepBack()
      if (passed !== undefined && lease.isValid) return passed
      throw error
    }
  }

  /** Resolves when nobody of this generation is left. The own key must be gone. */
  async untilAllAreGone(generation: number, limit: WaitLimit): Promise<void> {
    const isLeft = (): boolean =>
      this.#present().some((kv) => kv.modRevision === generation && kv.key !== this.#key)
    const wait = async (): Promise<void> => {
      while (this.#kvs === undefined || isLeft()) await this.#nextChange()
    }
    await untilAborted(wait(), limit.signal, (signal) => signal.reason)
  }

  /** Stops to look at the others. */
  close(): void {
    this.#following.abort()
    this.#changed.resolve()
  }

  async #arrive(): Promise<void> {
    const { store, parties, lease, range, what } = this.#options
    const reply = await store.txn({
      then: [
        { op: 'put', key: this.#key, value: jsonBytes({ parties }), lease: lease.id },
        { op: 'range', ...range },
      ],
    })
    this.#token = reply.revision
    const other = kvsOf(reply, 1).find((kv) => decode(kv)?.parties !== parties)
    if (other === undefined) return
    throw refusal(
      'conflict',
      `${what} is already waiting for ${decode(other)?.parties ?? 'an unknown number of'} parties, not ${parties}`,
      { parties },
    )
  }

  #follow(): void {
    const { store, world, range } = this.#options
    const { signal } = this.#following
    const onState = ({ kvs }: { readonly kvs: ReadonlyMap<ByteString, KeyValue> }): void => {
      this.#kvs = kvs
      this.#changed.resolve()
    }
    followRange({ store, world, range, signal, onState }).catch((error: unknown) => {
      this.#failure = { error }
      this.#changed.resolve()
    })
  }

  async #untilIn(signal: AbortSignal): Promise<Passage> {
    let openAtMs: number | undefined
    for (;;) {
      // Else it would look again and again without a pause once the wait is over.
      if (signal.aborted) throw signal.reason
      const own = this.#kvs?.get(this.#key)
      if (this.#kvs !== undefined && own === undefined) throw placeLost(this.#options.what, undefined)
      const passage = own === undefined ? undefined : passageOf(own)
      if (passage !== undefined) return passage
      const complete = this.#complete()
      if (complete === undefined) {
        openAtMs = undefined
        await this.#nextChange()
        continue
      }
      const nowMs = this.#options.world.clock.monotonicMs()
      openAtMs ??= complete.at(-1)?.key === this.#key ? nowMs : nowMs + openAfterMs
      if (openAtMs <= nowMs) openAtMs = (await this.#open(complete)) ? undefined : nowMs + openAfterMs
      await this.#nextChange(openAtMs === undefined ? undefined : openAtMs - nowMs, signal)
    }
  }

  /** Those who are to be let through together: undefined while some are missing, or while those before them have not all left. */
  #complete(): readonly KeyValue[] | undefined {
    const present = this.#present()
    const waiting = present.filter((kv) => passageOf(kv) === undefined)
    const { parties, isDouble } = this.#options
    if (waiting.length < parties || (isDouble && waiting.length < present.length)) return undefined
    const first = byCreation(waiting).slice(0, parties)
    return first.some((kv) => kv.key === this.#key) ? first : undefined
  }

  #present(): readonly KeyValue[] {
    return [...(this.#kvs?.values() ?? [])]
  }

  /** Returns whether the state has changed, by this or by another's hand: a watch will show it. */
  async #open(complete: readonly KeyValue[]): Promise<boolean> {
    const { store, parties } = this.#options
    try {
      await store.txn({
        compare: complete.map((kv) => isAsRead(kv.key, kv)),
        then: complete.map((kv, index) => ({
          op: 'put' as const,
          key: kv.key,
          value: jsonBytes({ parties, index }),
          lease: 'keep' as const,
        })),
      })
      return true
    } catch (error) {
      if (isAlthingError(error, 'closed')) throw error
      return false
    }
  }

  /**
   * For one who waits no longer: takes the own key away, unless all were let through at this very moment. Then it has passed, and is told so: the others went on in the
   * belief that it is with them.
   */
  async #stepBack(): Promise<Passage | undefined> {
    const { store, lease } = this.#options
    try {
      if (this.#token === 0 || !lease.isValid) return undefined
      const reply = await store.txn(
        {
          compare: [writtenAt(this.#key, this.#token)],
          then: [{ op: 'delete', key: this.#key }],
          else: [{ op: 'range', key: this.#key }],
        },
        { timeoutMs: cleanupTimeoutMs },
      )
      const [own] = kvsOf(reply)
      return own === undefined ? undefined : passageOf(own)
    } catch {
      // Its lease takes it away.
      return undefined
    }
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  async #nextChange(withinMs?: number, signal?: AbortSignal): Promise<void> {
    this.#throwIfFailed()
    const changed = this.#changed
    if (withinMs === undefined) await changed.promise
    else {
      const waking = new AbortController()
      void changed.promise.then(() => waking.abort())
      await withAnySignal([waking.signal, signal], (either) =>
        pause(this.#options.world, Math.max(1, withinMs), either),
      )
    }
    if (this.#changed === changed) this.#changed = createDeferred()
    this.#throwIfFailed()
  }
}

function never(): Promise<never> {
  return new Promise(() => {})
}

function decode({ value }: KeyValue): PartyEntry | undefined {
  const entry = objectFromBytes<PartyEntry>(value)
  return typeof entry?.parties === 'number' ? (entry as PartyEntry) : undefined
}

/** Undefined for one that still waits. */
export function passageOf(kv: KeyValue): Passage | undefined {
  const index = decode(kv)?.index
  return index === undefined ? undefined : { generation: kv.modRevision, index }
}

function placeLost(what: string, cause: unknown): AlthingError {
  const why = isAlthingError(cause) ? cause.message : 'its key is gone from the store'
  return lostError('removed', `this party lost its place at ${what}: ${why}`, {
    ...(isAlthingError(cause) ? cause.details : {}),
  })
}
