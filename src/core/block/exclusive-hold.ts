import { detached } from '../base/async-context.ts'
import { bytesFromText } from '../base/bytes.ts'
import { LazySignal } from '../base/lazy-signal.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { AlthingError, isAlthingError, unchanged } from '../contracts/errors.ts'
import type {
  CallOptions,
  LeaseId,
  Operation,
  TxnReply,
  TxnRequest,
  Watch,
  WatchEvent,
} from '../contracts/store.ts'
import type { Timer, World } from '../contracts/world.ts'
import { userTxn, assertSameStore } from '../store/user-txn.ts'
import { type Fence, type FencedTxnRequest, fenceCompare, fencedTxn, staleToken } from './fencing.ts'
import type { KeptLease } from '../leases/kept-lease.ts'
import { lostError } from '../leases/loss-cause.ts'
import { noteRefusedToken } from './refused-tokens.ts'
import type { LeaseParts } from './store-parts.ts'

/** A hold that ends sooner than this is not worth a watch of its own. */
const watchAfterMs = 1_000

export interface HoldOptions extends LeaseParts {
  readonly fence: Fence
  readonly lease: KeptLease
  /** True if other keys are attached to the lease. The lease and those keys then end with this hold. */
  readonly sharesLease?: boolean
  /** The name in errors, such as `lock "orders"`. */
  readonly what: string
  /** Reads from the key's value why an operator forced its release, if one did. */
  readonly takenAway?: (value: Uint8Array) => string | undefined
}

/**
 * The core of every lock and leadership: exclusive ownership of a key that is attached to a renewed lease. It is held
 * while the local clock proves the lease alive, and the key was neither released nor seen removed.
 */
export class ExclusiveHold {
  readonly fence: Fence
  readonly #options: HoldOptions
  readonly #lost = new LazySignal()
  /** Usually one lease. There are two while it is unknown which has the key, and the hold then needs both. */
  #leases: KeptLease[] = []
  #hasEnded = false
  #isHandingOver = false
  #watchTimer: Timer | undefined
  /** The latest call of {@link moveToLease}. */
  #moving: Promise<void> = Promise.resolve()
  #watch: Watch | undefined

  constructor(options: HoldOptions) {
    this.#options = options
    this.fence = options.fence
    this.#useLease(options.lease)
    this.#watchTimer = options.world.timers.after(watchAfterMs, () => void this.#watchKey())
  }

  get isHeld(): boolean {
    return !this.#hasEnded && !this.#isHandingOver && this.#leases.every((lease) => lease.isValid)
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  get ttlMs(): number {
    return Math.min(...this.#leases.map((lease) => lease.ttlMs))
  }

  validUntilMs(): number {
    return Math.min(...this.#leases.map((lease) => lease.validUntilMs()))
  }

  get world(): World {
    return this.#options.world
  }

  /** Runs a transaction that commits only while the key is still this hold's. */
  async txn(given: TxnRequest, options?: CallOptions): Promise<TxnReply> {
    this.#assertHeld()
    const request = userTxn(given)
    const check = assertSameStore(given, this.fence, this.#options.store, options)
    if (check !== undefined) await check
    try {
      return await fencedTxn(this.#options.store, this.fence, request, options)
    } catch (error) {
      if (isAlthingError(error, 'stale-token') && error.details?.['key'] === this.fence.key) {
        noteRefusedToken(this.#options.store, this.#options.world, this.fence)
        this.#onRemoved(undefined)
      }
      throw error
    }
  }

  /** Writes the key's value. The lease and the token stay. */
  async setValue(value: string, options?: CallOptions): Promise<void> {
    await this.txn(
      { then: [{ op: 'put', key: this.fence.key, value: bytesFromText(value), lease: 'keep' }] },
      options,
    )
  }

  /**
   * Moves the key to a new lease of `ttlMs`, one move at a time. If the outcome is unknown, the hold lasts only as
   * long as both the old and the new lease do.
   */
  async moveToLease(ttlMs: number, valueOf: () => string, options?: CallOptions): Promise<void> {
    const moving = this.#moving.catch(() => {}).then(() => this.#moveToLease(ttlMs, valueOf, options))
    this.#moving = moving
    await moving
  }

  /** Gives up the hold locally, then commits its transfer. If the commit surely failed, the hold resumes. */
  async handOver(operations: readonly Operation[], compare: FencedTxnRequest['compare']): Promise<boolean> {
    this.#assertHeld()
    this.#isHandingOver = true
    try {
      const reply = await fencedTxn(this.#options.store, this.fence, {
        compare: compare ?? [],
        then: operations,
      })
      if (!reply.succeeded) this.#isHandingOver = false
      return reply.succeeded
    } catch (error) {
      if (isAlthingError(error) && error.outcome === 'none' && error.code !== 'stale-token') {
        this.#isHandingOver = false
      }
      throw error
    }
  }

  /** Ends the hold locally at once, then in the store. May be called again after a failure. */
  async release(options?: CallOptions): Promise<void> {
    const canReuseLease = this.isHeld && this.#leases.length === 1 && this.#options.sharesLease !== true
    this.#stop()
    if (canReuseLease) await this.#deleteKey(this.#leases[0] as KeptLease, options)
    await Promise.all(this.#leases.map((lease) => lease.release(options)))
  }

  /**
   * Deletes the key and returns its lease for reuse, which saves a revocation and a later grant. This is safe because
   * the store refuses any fenced transaction that is still in flight.
   */
  async #deleteKey(lease: KeptLease, options?: CallOptions): Promise<void> {
    try {
      await this.#options.store.txn(
        { compare: [fenceCompare(this.fence)], then: [{ op: 'delete', key: this.fence.key }] },
        options,
      )
    } catch (error) {
      lease.abandon()
      throw error
    }
    this.#leases = []
    lease.giveBack()
  }

  async #moveToLease(ttlMs: number, valueOf: () => string, options?: CallOptions): Promise<void> {
    this.#assertHeld()
    const lease = await this.#options.keeper.keep(ttlMs, options)
    const former = this.#leases
    this.#useLease(lease)
    try {
      await this.#putOnLease(former, lease, valueOf(), options)
    } catch (error) {
      if (isAlthingError(error) && error.outcome === 'none') await this.#dropLeases([lease])
      throw error
    }
    await this.#dropLeases(former)
  }

  /**
   * Attaches the key to `lease`. Comparing the current lease stops a delayed earlier move, whose outcome was unknown,
   * from putting the key back on a lease that has been dropped.
   */
  async #putOnLease(
    former: readonly KeptLease[],
    lease: KeptLease,
    value: string,
    options?: CallOptions,
  ): Promise<void> {
    const { key } = this.fence
    let currentLease = former.length === 1 ? former[0]?.id : undefined
    for (let attempt = 0; attempt < former.length; attempt++) {
      currentLease ??= await this.#leaseInStore(options)
      const reply = await this.txn(
        {
          compare: [{ target: 'lease', key, op: '=', value: currentLease }],
          then: [{ op: 'put', key, value: bytesFromText(value), lease: lease.id }],
        },
        options,
      )
      if (reply.succeeded) return
      currentLease = undefined
    }
    throw staleToken(this.fence)
  }

  async #leaseInStore(options?: CallOptions): Promise<LeaseId> {
    const { kvs } = await this.#options.store
      .range({ key: this.fence.key, keysOnly: true }, options)
      .catch(unchanged)
    return kvs[0]?.lease ?? 0
  }

  #assertHeld(): void {
    if (this.isHeld) return
    if (this.#lost.fired !== undefined) throw this.#lost.fired.reason
    throw staleToken(this.fence)
  }

  #useLease(lease: KeptLease): void {
    this.#leases = [...this.#leases, lease]
    lease.onLost((reason) => {
      if (this.#leases.includes(lease)) this.#lose(reason)
    })
  }

  async #dropLeases(leases: readonly KeptLease[]): Promise<void> {
    this.#leases = this.#leases.filter((lease) => !leases.includes(lease))
    for (const lease of leases) {
      try {
        await lease.release()
      } catch (error) {
        this.#options.world.logger.log(
          'debug',
          'could not revoke a lease that a new one has replaced; the old lease will expire by itself',
          { lease: lease.id, error: String(error) },
        )
      }
    }
  }

  #lose(error: AlthingError): void {
    if (this.#hasEnded) return
    this.#stop()
    const { code, details } = error
    const reason = new AlthingError(code, `${this.#options.what} was lost: ${error.message}`, {
      outcome: 'none',
      cause: error,
      details,
    })
    detached(() => this.#lost.abort(reason))
  }

  #stop(): void {
    this.#hasEnded = true
    this.#watchTimer?.cancel()
    this.#watch?.close()
  }

  /** Watches the key, since an operator may remove it while the lease is still alive. */
  async #watchKey(): Promise<void> {
    const { store, world } = this.#options
    const { key, token } = this.fence
    const watch = store.watch({ key, fromRevision: token + 1 })
    this.#watch = watch
    try {
      for await (const batch of watch) {
        if (batch.kind === 'resync' && batch.kvs[0]?.createRevision !== token) this.#onRemoved(undefined)
        if (batch.kind === 'events') for (const event of batch.events) this.#onKeyEvent(event)
        if (this.#hasEnded) return
      }
    } catch (error) {
      if (this.#hasEnded || isAlthingError(error, 'closed')) return
      const delayMs = reportFailure(
        world,
        'could not watch the key of a held lock or leadership, so its loss may be noticed late; retrying',
        error,
        { what: this.#options.what },
      )
      this.#watchTimer = world.timers.after(watchAfterMs + delayMs, () => void this.#watchKey())
    } finally {
      watch.close()
    }
  }

  #onKeyEvent(event: WatchEvent): void {
    if (event.type === 'delete') return this.#onRemoved(undefined)
    const reason = this.#options.takenAway?.(event.kv.value)
    if (reason !== undefined) this.#onRemoved(reason)
  }

  #onRemoved(reason: string | undefined): void {
    // After a stall, the key's deletion may arrive before the lease reports its loss. The lease has the better reason.
    if (!this.isHeld) return
    const { key, token } = this.fence
    this.#lose(lostError('removed', reason ?? `its key was removed from the store`, { key, token }))
    // The leases belong to a hold that has ended.
    void this.#dropLeases(this.#leases)
  }
}
