import { anySignal } from '../../base/any-signal.ts'
import { detached } from '../../base/async-context.ts'
import { prefixRange } from '../../base/bytes.ts'
import { objectFromBytes } from '../../base/json-bytes.ts'
import { sharedAbortController } from '../../base/shared-abort.ts'
import { randomId } from '../../block/names.ts'
import { followRange, type RangeState } from '../../block/range-follower.ts'
import type { CallOptions, LeaseId } from '../../contracts/store.ts'
import { settledWithin, untilAborted } from '../../contracts/waiting.ts'
import type { KeptLease } from '../kept-lease.ts'
import { Announcer, type Keep } from './announcer.ts'
import { type HolderParts, type ProcessEntry, processesPrefix } from './holder-records.ts'
import { Witness } from './witness.ts'

/** The longest that a process's first lease waits for the leases of a dead predecessor to end. */
const firstCheckMs = 500
/** The default TTL of locks. With `maxOutage`, the leases of running work are longer. */
const shortTtlMs = 30_000
/** The longest that a lease waits for its mark. */
const markMs = 2_000
/** Marks the options of the lease for the process's own entry, which needs no mark. */
const isEntryLease = Symbol('isEntryLease')

/**
 * Links each lease to its process, so that proof of a process's death ends them all. The {@link Announcer} records
 * this process's leases, and the {@link Witness} watches other processes. It is idle until the first lease.
 */
export class Holders {
  /** Called when another process has left or is overdue, so that its leases may have ended. */
  readonly listeners = new Set<() => void>()
  /** False if a child process acts under this process's leases, since the child may outlive it. */
  endsWithProcess = true
  readonly #parts: HolderParts
  readonly #keep: Keep
  readonly #closing = sharedAbortController()
  #announcer: Announcer | undefined
  #firstCheck: Promise<void> | undefined

  constructor(parts: HolderParts, keep: Keep) {
    this.#parts = parts
    this.#keep = (ttlMs, options) => keep(ttlMs, Object.assign({ [isEntryLease]: true }, options))
  }

  /** Returns a promise during the first check for dead holders. After it, a `tryAcquire` finds their locks free. */
  start(signal: AbortSignal | undefined): Promise<void> | undefined {
    if (this.#announcer === undefined && !this.#closing.signal.aborted)
      this.#firstCheck = detached(() => this.#start())
    return this.#firstCheck && untilAborted(this.#firstCheck, signal)
  }

  /**
   * Marks a new lease as this process's. Use a long lease only once the result resolves, or a kill at that moment
   * would cost its whole TTL. A short one is marked in the background, and only if it lasts.
   */
  add(lease: KeptLease, options: CallOptions): Promise<void> | undefined {
    if (!this.endsWithProcess || isEntryLease in options) return undefined
    if (lease.ttlMs <= shortTtlMs) {
      this.#announcer?.add(lease)
      return undefined
    }
    const marked = this.#announcer?.addNow(lease)
    return (
      marked && untilAborted(settledWithin(this.#parts.world, marked, markMs), options.signal).then(() => {})
    )
  }

  forget(lease: LeaseId): void {
    this.#announcer?.forget(lease)
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.#announcer?.close()
  }

  /** Follows the entries of all processes. Resolves once the first ones have been checked, or after a short time. */
  async #start(): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#closing
    const id = randomId(world)
    const ownKey = processesPrefix + id
    const announcer = (this.#announcer = new Announcer(this.#parts, id, this.#keep, signal))
    const unfollowed = new AbortController()
    const witness = new Witness(this.#parts, ownKey, anySignal([signal, unfollowed.signal]))
    const checked = Promise.withResolvers<void>()
    const onState = ({ kvs, changed }: RangeState): void => {
      const isMissed = (key: string): boolean => {
        const value = kvs.get(key)?.value
        return value === undefined || objectFromBytes<ProcessEntry>(value)?.isMissed === true
      }
      void witness.see(kvs).then(checked.resolve)
      // Without `changed`, any key may have changed.
      if ((changed === undefined || changed.includes(ownKey)) && isMissed(ownKey)) announcer.refresh()
      if (changed === undefined || changed.some(isMissed)) for (const listener of this.listeners) listener()
    }
    const following = followRange({ store, world, range: prefixRange(processesPrefix), signal, onState })
    // The store is closed, or the role may not read the entries. Leases then just expire.
    const stop = (): void => {
      unfollowed.abort()
      checked.resolve()
    }
    following.then(stop, stop)
    void witness.run()
    await settledWithin(world, checked.promise, firstCheckMs)
    this.#firstCheck = undefined
  }
}
