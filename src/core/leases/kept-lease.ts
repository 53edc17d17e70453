import { detached } from '../base/async-context.ts'
import { LazySignal } from '../base/lazy-signal.ts'
import type { AlthingError } from '../contracts/errors.ts'
import type { CallOptions, LeaseId } from '../contracts/store.ts'
import type { Timer, World } from '../contracts/world.ts'
import { localDeadlineMs } from './renewal/local-deadline.ts'
import type { SharedSlots } from './renewal/shared-slots.ts'

/** A lease that is renewed until it is released or lost. */
export interface KeptLease {
  readonly id: LeaseId
  /** The lease's TTL in milliseconds. */
  readonly ttlMs: number
  /** The monotonic time until which the lease is safely held: a tenth of its TTL before it could expire. */
  validUntilMs(): number
  /** Whether the lease is still safely held. It reads the clock on each access. Once false, it stays false. */
  readonly isValid: boolean
  /** Fires with a `lost` error at {@link validUntilMs}, or as soon as the store reports the lease's end. */
  readonly lost: AbortSignal
  /** Calls `listener` when the lease is lost, or immediately if it already is. */
  onLost(listener: (reason: AlthingError) => void): void
  /** Stops renewing, and revokes the lease together with its keys. `lost` does not fire. Idempotent. */
  release(options?: CallOptions): Promise<void>
  /**
   * Returns the lease to the keeper for reuse. No key may be attached to it, and no write under it may be in
   * flight; otherwise use {@link release}.
   */
  giveBack(): void
  /** Stops renewing the lease, and lets it expire. `lost` does not fire. */
  abandon(): void
}

/** The keeper, as its leases see it. */
export interface KeptLeaseOwner {
  readonly world: World
  readonly slots: SharedSlots
  /** Creates the error for a lease that was not renewed in time. Called before `forget`. */
  lapseError(lease: KeptLeaseHandle): AlthingError
  /** Called when half of the TTL has passed without a renewal, which was due after a third. */
  overdue(lease: KeptLeaseHandle): void
  /** Stops renewing a lease that has ended in this process. */
  forget(lease: LeaseId): void
  takeBack(lease: KeptLeaseHandle): void
  revoke(lease: LeaseId, options?: CallOptions): Promise<void>
}

/** Tracks one lease's local deadline, from the renewal times in its slot of shared memory. */
export class KeptLeaseHandle implements KeptLease {
  readonly id: LeaseId
  readonly ttlMs: number
  readonly slot: number
  readonly #owner: KeptLeaseOwner
  readonly #lost = new LazySignal()
  #deadline: Timer | undefined
  /** Set when the lease has ended. Its slot may then belong to another lease. */
  #endedAt: { readonly validUntilMs: number } | undefined
  #released: Promise<void> | undefined

  constructor(
    owner: KeptLeaseOwner,
    grant: { readonly lease: LeaseId; readonly ttlMs: number; slot: number },
  ) {
    this.#owner = owner
    this.id = grant.lease
    this.ttlMs = grant.ttlMs
    this.slot = grant.slot
    this.#armDeadline()
  }

  /** When the last acknowledged renewal was sent. */
  get sentMs(): number {
    return this.#owner.slots.sentMs(this.slot)
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  onLost(listener: (reason: AlthingError) => void): void {
    this.#lost.listen((reason) => listener(reason as AlthingError))
  }

  validUntilMs(): number {
    return this.#endedAt?.validUntilMs ?? localDeadlineMs(this.sentMs, this.ttlMs)
  }

  get isValid(): boolean {
    if (this.#endedAt !== undefined) return false
    if (this.#owner.world.clock.monotonicMs() < this.validUntilMs()) return true
    // A getter must not run listeners under its caller, so `lost` fires on the next turn.
    const error = this.#owner.lapseError(this)
    this.abandon()
    this.#owner.world.timers.immediate(() => this.#lost.abort(error))
    return false
  }

  /** Ends the lease for a known cause, and fires `lost` at once. */
  lose(error: AlthingError): void {
    if (this.#endedAt !== undefined) return
    this.abandon()
    this.#lost.abort(error)
  }

  giveBack(): void {
    if (!this.isValid) return
    this.#end()
    this.#released = Promise.resolve()
    this.#owner.takeBack(this)
  }

  abandon(): void {
    if (this.#endedAt !== undefined) return
    this.#end()
    this.#owner.forget(this.id)
  }

  async release(options?: CallOptions): Promise<void> {
    this.abandon()
    this.#released ??= this.#owner.revoke(this.id, options)
    const released = this.#released
    try {
      await released
    } catch (error) {
      // Another call may try again.
      if (this.#released === released) this.#released = undefined
      throw error
    }
  }

  #end(): void {
    this.#endedAt = { validUntilMs: this.validUntilMs() }
    this.#deadline?.cancel()
  }

  get #overdueMs(): number {
    return this.sentMs + this.ttlMs / 2
  }

  #armDeadline(atMs = this.#overdueMs): void {
    const leftMs = atMs - this.#owner.world.clock.monotonicMs()
    this.#deadline = detached(() =>
      this.#owner.world.timers.after(Math.max(0, leftMs), () => this.#onDeadline()),
    )
  }

  /** The timer fires at half of the TTL, and then at the local deadline, unless a renewal has moved these times. */
  #onDeadline(): void {
    if (this.#endedAt !== undefined) return
    const nowMs = this.#owner.world.clock.monotonicMs()
    if (nowMs < this.#overdueMs) this.#armDeadline()
    else if (nowMs < this.validUntilMs()) {
      this.#armDeadline(this.validUntilMs())
      this.#owner.overdue(this)
    } else this.lose(this.#owner.lapseError(this))
  }
}
