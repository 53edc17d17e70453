import { withAnySignal } from '../../core/base/any-signal.ts'
import { type ByteString, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes, jsonBytes } from '../../core/base/json-bytes.ts'
import { isAsRead, kvsOf, writtenAt } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause, type WaitLimit } from '../../core/contracts/waiting.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { lostError } from '../../core/leases/loss-cause.ts'
import { randomId } from '../../core/block/names.ts'
import { followRange } from '../../core/block/range-follower.ts'
import { byCreation } from '../../core/block/range-pages.ts'

/** The value of a party's key. */
interface PartyEntry {
  /** How many parties this one waits for, itself included. */
  readonly parties: number
  /** The party's position in the order of arrival. Set when the barrier opens for it. */
  readonly index?: number
}

export interface GatheringOptions extends StoreParts {
  readonly range: KeySpan
  /** How errors name the barrier, such as `barrier "start"`. */
  readonly what: string
  readonly parties: number
  readonly lease: KeptLease
  /** Whether the barrier stays shut until all parties of the previous generation have left. */
  readonly isDouble: boolean
}

/** The result of passing a barrier. */
export interface Passage {
  /** Identifies the round: the store revision at which the barrier opened. */
  readonly generation: number
  /** This party's position in the order of arrival, from 0. */
  readonly index: number
}

/** The last party to arrive opens the barrier. If it has not done so after this time, the others try too. */
const openAfterMs = 1_000
const cleanupTimeoutMs = 1_000

/**
 * One party's wait at a barrier. Each party writes a key on its own lease. Once enough keys exist, one transaction
 * checks that all of them still exist and marks them all as passed. So a barrier never opens with a party whose lease
 * has expired, and no party passes alone.
 */
export class Gathering {
  readonly #options: GatheringOptions
  readonly #key: ByteString
  readonly #following = new AbortController()
  #kvs: ReadonlyMap<ByteString, KeyValue> | undefined
  #changed: PromiseWithResolvers<void> = Promise.withResolvers()
  #failure: { readonly error: unknown } | undefined
  #arrivalRevision = 0

  constructor(options: GatheringOptions) {
    this.#options = options
    this.#key = options.range.key + randomId(options.world)
  }

  /** Joins the barrier, and resolves when it opens for this party. */
  async untilAllAreThere(limit: WaitLimit): Promise<Passage> {
    const { lease, isDouble } = this.#options
    limit.endWith(lease.lost, (signal) => placeLost(this.#options.what, signal.reason))
    try {
      await limit.race(this.#arrive())
      this.#follow()
      const passage = await limit.race(this.#untilPassed(limit.signal))
      // After a stall, the lease may have expired before its timer has fired, and the next generation may be inside.
      // Then wait for that timer, which rejects the race with `lost`.
      if (isDouble && !lease.isValid) return await limit.race(new Promise<never>(() => {}))
      return passage
    } catch (error) {
      const passed = await this.#withdraw()
      if (passed !== undefined && lease.isValid) return passed
      throw error
    }
  }

  /** Resolves when all other parties of this generation have left. Delete this party's key first. */
  async untilAllAreGone(generation: number, limit: WaitLimit): Promise<void> {
    const isAnyoneInside = (): boolean =>
      this.#present().some((kv) => kv.modRevision === generation && kv.key !== this.#key)
    const wait = async (): Promise<void> => {
      while (this.#kvs === undefined || isAnyoneInside()) await this.#nextChange()
    }
    await limit.race(wait())
  }

  /** Stops watching the other parties. */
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
    this.#arrivalRevision = reply.revision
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

  /** Watches the other parties until this one's key is marked as passed. It opens the barrier if it can. */
  async #untilPassed(signal: AbortSignal): Promise<Passage> {
    let openAtMs: number | undefined
    for (;;) {
      // Without this check, the loop would spin once the wait is over.
      if (signal.aborted) throw signal.reason
      const ownKey = this.#kvs?.get(this.#key)
      if (this.#kvs !== undefined && ownKey === undefined) throw placeLost(this.#options.what, undefined)
      const passage = ownKey === undefined ? undefined : passageOf(ownKey)
      if (passage !== undefined) return passage
      const readyParties = this.#readyParties()
      if (readyParties === undefined) {
        openAtMs = undefined
        await this.#nextChange()
        continue
      }
      const nowMs = this.#options.world.clock.monotonicMs()
      const isLastArrival = readyParties.at(-1)?.key === this.#key
      openAtMs ??= isLastArrival ? nowMs : nowMs + openAfterMs
      if (openAtMs <= nowMs) openAtMs = (await this.#open(readyParties)) ? undefined : nowMs + openAfterMs
      await this.#nextChange(openAtMs === undefined ? undefined : openAtMs - nowMs, signal)
    }
  }

  /** Returns the parties that pass together with this one, or `undefined` if the barrier cannot open for it yet. */
  #readyParties(): readonly KeyValue[] | undefined {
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

  /** Tries to open the barrier. Returns `true` if the store answered: whoever won, the watch will show a change. */
  async #open(readyParties: readonly KeyValue[]): Promise<boolean> {
    const { store, parties } = this.#options
    try {
      await store.txn({
        compare: readyParties.map((kv) => isAsRead(kv.key, kv)),
        then: readyParties.map((kv, index) => ({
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
   * Gives up waiting and deletes this party's key. If the barrier opened at this very moment, it returns the passage
   * instead, because the other parties went on believing that this one is with them.
   */
  async #withdraw(): Promise<Passage | undefined> {
    const { store, lease } = this.#options
    try {
      if (this.#arrivalRevision === 0 || !lease.isValid) return undefined
      const reply = await store.txn(
        {
          compare: [writtenAt(this.#key, this.#arrivalRevision)],
          then: [{ op: 'delete', key: this.#key }],
          else: [{ op: 'range', key: this.#key }],
        },
        { timeoutMs: cleanupTimeoutMs },
      )
      const [ownKey] = kvsOf(reply)
      return ownKey === undefined ? undefined : passageOf(ownKey)
    } catch {
      // The key will expire with its lease.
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
    if (this.#changed === changed) this.#changed = Promise.withResolvers()
    this.#throwIfFailed()
  }
}

function decode({ value }: KeyValue): PartyEntry | undefined {
  const entry = objectFromBytes<PartyEntry>(value)
  return typeof entry?.parties === 'number' ? (entry as PartyEntry) : undefined
}

/** Returns `undefined` for a party that is still waiting. */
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
