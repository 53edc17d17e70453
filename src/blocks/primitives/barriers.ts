import { prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import type { Duration } from '../../core/base/duration.ts'
import { isAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { releaseQuietly } from '../../core/leases/release-quietly.ts'
import { keySegment, leaseTtlMs } from '../../core/block/names.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { type WaitOptions, waitLimit } from '../../core/block/call-limit.ts'
import { Gathering, type Passage } from './gathering.ts'

export const barrierRequirements: Requirements = {
  recipe: 'barrier',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export const barrierDefaults = { ttl: '10s', waitTimeout: '1m' } as const

/** What one transaction can compare. */
const partiesMax = 100

/** Where the parties of a barrier stand. */
export function barrierRange(name: string, isDouble: boolean): KeySpan {
  const kind = isDouble ? 'double-barriers' : 'barriers'
  return prefixRange(`/althing/${kind}/${keySegment('name', name)}/`)
}

export type BarriersOptions = ServiceOptions

export interface BarrierOptions extends WaitOptions {
  /** How many are waited for, oneself among them: 1..100, the same for all (`conflict`). */
  readonly parties: number
  /** A party that dies stands no more after this time. Default 10 s. */
  readonly ttl?: Duration
}

/** A party's stay between the two barriers of a double barrier. */
export interface DoubleBarrier extends Passage, AsyncDisposable {
  readonly name: string
  /** Fires with the cause (`lost`) before the others can take this one for gone. */
  readonly lost: AbortSignal
  /**
   * Resolves when all of its generation have left, or are dead: at most a ttl after their death. Its own leaving is made known at once. Rejects with `timeout`,
   * `aborted`, `closed`: it has left all the same.
   */
  leave(options?: WaitOptions): Promise<void>
  /** The same as `leave()`. */
  close(): Promise<void>
}

/**
 * Barriers by name, for parties on leases: who dies stands no more.
 *
 * - It opens when as many parties stand as are waited for, for them together and at one revision; never before.
 * - It can be used again: those who come later wait for the next opening.
 */
export class Barriers extends Service {
  constructor(options: BarriersOptions) {
    super('barriers', barrierRequirements, options)
  }

  /**
   * Waits until as many parties wait as are asked for. Rejects with `timeout`, `aborted`, `closed`, `conflict` (another waits for another number), `lost` (the own place),
   * and then does not count any more.
   */
  async wait(name: string, options: BarrierOptions): Promise<Passage> {
    const { passage, gathering, lease } = await this.#gather(name, false, options)
    gathering.close()
    await releaseQuietly(this.world, lease)
    return passage
  }

  /** As `wait`, and then one stays until `leave`: nobody of the next generation comes in before all of this one have left. */
  async enter(name: string, options: BarrierOptions): Promise<DoubleBarrier> {
    const { passage, gathering, lease } = await this.#gather(name, true, options)
    const leave = async (wait: WaitOptions = {}): Promise<void> => {
      this.held.delete(stay)
      const limit = waitLimit(this.world, `leaving barrier "${name}"`, wait, this.closing)
      try {
        await lease.release()
        await gathering.untilAllAreGone(passage.generation, limit)
      } finally {
        limit.dispose()
        gathering.close()
      }
    }
    const stay: DoubleBarrier = {
      ...passage,
      name,
      lost: lease.lost,
      leave,
      close: () => leave(),
      [Symbol.asyncDispose]: () => leave(),
    }
    this.held.set(stay, () => stay.leave())
    lease.lost.addEventListener('abort', () => this.held.delete(stay), { once: true })
    return stay
  }

  async #gather(
    name: string,
    isDouble: boolean,
    options: BarrierOptions,
  ): Promise<{ readonly passage: Passage; readonly gathering: Gathering; readonly lease: KeptLease }> {
    const parties = wholeNumber('parties', options.parties, 1, partiesMax)
    const ttlMs = leaseTtlMs('ttl', options.ttl ?? barrierDefaults.ttl)
    const what = `barrier "${name}"`
    const limit = waitLimit(this.world, `the wait at ${what}`, options, this.closing)
    try {
      limit.throwIfEnded()
      const lease = await this.keeper.keep(ttlMs, { signal: limit.signal }).catch((error: unknown) => {
        throw isAlthingError(error, 'aborted') ? limit.signal.reason : error
      })
      const range = barrierRange(name, isDouble)
      const parts = { store: this.store, world: this.world }
      const gathering = new Gathering({ ...parts, range, what, parties, lease, isDouble })
      try {
        return { passage: await gathering.untilAllAreThere(limit), gathering, lease }
      } catch (error) {
        gathering.close()
        await releaseQuietly(this.world, lease)
        throw isAlthingError(error) ? withOutcome(error, 'none') : error
      }
    } finally {
      limit.dispose()
    }
  }
}
