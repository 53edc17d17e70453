import { detached } from '../../core/base/async-context.ts'
import { LazySignal } from '../../core/base/lazy-signal.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { type AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions, Compare, LeaseId } from '../../core/contracts/store.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'

/** A lease's end deletes all its keys in one revision, so beyond this number a new lease is granted. */
export const maxKeysPerLease = 1_000

const retryMs = 1_000

// Lets the registrations of one process share leases, so that a thousand of them need one renewal. They expire
// together when the process dies. A registration that ends earlier deletes its own key.
export class SharedLeases {
  readonly #dependencies: LeaseParts
  /** By TTL: the lease that still accepts new shares. */
  readonly #open = new Map<number, Promise<SharedLease>>()

  constructor(dependencies: LeaseParts) {
    this.#dependencies = dependencies
  }

  /** Returns a share of a lease with this TTL. Rejects like `LeaseKeeper.keep`. */
  async take(ttlMs: number): Promise<LeaseShare> {
    for (;;) {
      const opening = this.#open.get(ttlMs) ?? this.#grant(ttlMs)
      const shared = await opening
      const share = shared.share()
      if (share !== undefined) return share
      if (this.#open.get(ttlMs) === opening) this.#open.delete(ttlMs)
    }
  }

  #grant(ttlMs: number): Promise<SharedLease> {
    const opening = this.#dependencies.keeper
      .keep(ttlMs)
      .then((lease) => new SharedLease(this.#dependencies, lease))
    this.#open.set(ttlMs, opening)
    opening.catch(() => {
      if (this.#open.get(ttlMs) === opening) this.#open.delete(ttlMs)
    })
    return opening
  }
}

class SharedLease {
  readonly dependencies: LeaseParts
  readonly lease: KeptLease
  /** False once a share has left while its key may still be in the store. The lease must then not be reused. */
  isClean = true
  readonly #shares = new Set<LeaseShare>()
  #taken = 0
  #isOver = false

  constructor(dependencies: LeaseParts, lease: KeptLease) {
    this.dependencies = dependencies
    this.lease = lease
    const onLost = (): void => {
      for (const share of [...this.#shares]) share.lose(lease.lost.reason)
    }
    lease.lost.addEventListener('abort', onLost, { once: true })
  }

  /** Returns a new share, or `undefined` if the lease has ended or is full. */
  share(): LeaseShare | undefined {
    if (this.#isOver || !this.lease.isValid || this.#taken >= maxKeysPerLease) return undefined
    this.#taken++
    const share = new LeaseShare(this)
    this.#shares.add(share)
    return share
  }

  /** Returns true for the last share. The caller then ends the lease, which deletes any remaining keys. */
  leave(share: LeaseShare): boolean {
    this.#shares.delete(share)
    if (this.#shares.size > 0) return false
    this.#isOver = true
    return true
  }
}

/** The key that a share has written, and the comparison that proves it is still the share's own. */
export interface SharedKey {
  readonly key: ByteString
  readonly compare: Compare
}

/** One registration's share of a lease. It acts like the lease, except that `release` deletes only its own key. */
export class LeaseShare implements KeptLease {
  readonly #shared: SharedLease
  readonly #lost = new LazySignal()
  #owned: SharedKey | undefined
  #hasLeft = false
  #released: Promise<void> | undefined

  constructor(shared: SharedLease) {
    this.#shared = shared
  }

  get id(): LeaseId {
    return this.#shared.lease.id
  }

  get ttlMs(): number {
    return this.#shared.lease.ttlMs
  }

  get isValid(): boolean {
    return !this.#hasLeft && this.#shared.lease.isValid
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  onLost(listener: (reason: AlthingError) => void): void {
    this.#lost.listen((reason) => listener(reason as AlthingError))
  }

  validUntilMs(): number {
    return this.#shared.lease.validUntilMs()
  }

  /** Called when the underlying lease is lost. */
  lose(reason: unknown): void {
    detached(() => this.#lost.abort(reason))
  }

  /** Records the key that `release` must delete. */
  own(owned: SharedKey): void {
    this.#owned = owned
  }

  /** Ends a share that has no key left in the store. The last share returns a clean lease to the keeper, for reuse. */
  giveBack(): void {
    this.#owned = undefined
    const { lease, isClean } = this.#shared
    if (!this.#leave()) return
    if (isClean) lease.giveBack()
    else lease.abandon()
  }

  /** Ends a share whose key may still be in the store. The key is deleted in the background, or ends with the lease. */
  abandon(): void {
    this.#shared.isClean = false
    if (this.#hasLeft) return
    if (this.#leave()) this.#shared.lease.abandon()
    else void this.#removeLater()
  }

  /** Returns true if this was the last share. */
  #leave(): boolean {
    if (this.#hasLeft) return false
    this.#hasLeft = true
    return this.#shared.leave(this)
  }

  /** Ends the share and deletes its key now. The last share releases the whole lease instead. */
  async release(options?: CallOptions): Promise<void> {
    this.#released ??= this.#release(options).catch((error: unknown) => {
      // Let a later call try again.
      this.#released = undefined
      throw error
    })
    await this.#released
  }

  async #release(options?: CallOptions): Promise<void> {
    const isFirst = !this.#hasLeft
    if (this.#leave()) {
      this.#owned = undefined
      return await this.#shared.lease.release(options)
    }
    try {
      await this.#removeOwned(options)
    } catch (error) {
      this.#shared.isClean = false
      // The other shares keep the lease alive, so the key stays until a retry deletes it.
      if (isFirst) void this.#removeLater()
      throw error
    }
  }

  async #removeOwned(options?: CallOptions): Promise<void> {
    const owned = this.#owned
    if (owned === undefined) return
    const { store } = this.#shared.dependencies
    await store.txn({ compare: [owned.compare], then: [{ op: 'delete', key: owned.key }] }, options)
    this.#owned = undefined
  }

  async #removeLater(): Promise<void> {
    const { dependencies, lease } = this.#shared
    while (this.#owned !== undefined && lease.isValid) {
      await pause(dependencies.world, retryMs, lease.lost)
      if (!lease.isValid) return
      try {
        await this.#removeOwned()
      } catch (error) {
        if (isAlthingError(error, 'closed')) return
        await loopFailed(
          dependencies.world,
          lease.lost,
          'could not remove a service instance from the registry; retrying',
          error,
        )
      }
    }
  }
}
