import { forUpkeep } from '../contracts/beat.ts'
import { EntryGate } from '../admission/entry-gate.ts'
import { detached } from '../base/async-context.ts'
import { durationArgument } from '../contracts/duration-argument.ts'
import { refusal, ifError } from '../contracts/errors.ts'
import type { CallOptions, LeaseGrant, LeaseId, RenewalSource, Store } from '../contracts/store.ts'
import { abortedError, untilAborted } from '../contracts/waiting.ts'
import { wholeNumber } from '../contracts/whole-number.ts'
import type { Timer, World } from '../contracts/world.ts'
import {
  heldFraction,
  isHeldAt,
  minRenewalMs,
  reconnectMs,
  renewalIntervalMs,
} from './renewal/local-deadline.ts'
import { LoopWatch } from './renewal/loop-watch.ts'
import type { RenewalNotice, RenewalRequest } from './renewal/renewal-messages.ts'
import { RenewalRunner } from './renewal/renewal-runner.ts'
import { firstLeaseSlot, SharedSlots } from './renewal/shared-slots.ts'
import type { Holders } from './holders/holders.ts'
import { type KeptLease, KeptLeaseHandle, type KeptLeaseOwner } from './kept-lease.ts'
import { lapseError, lostError, revokedError } from './loss-cause.ts'
import { assertKnownOptions } from '../contracts/known-options.ts'
import { leaseTtlMs } from '../block/names.ts'
import type { Duration } from '../base/duration.ts'
import { renewForThread } from './standby-renewal.ts'

export interface LeaseKeeperOptions {
  /** How long the event loop may be blocked before the renewal thread lets its leases expire. Default `'30s'`. */
  readonly maxStall?: Duration
  /** The maximum number of leases, from 1 to 1,000,000. More fail with `overloaded`. Default 4,096. */
  readonly maxLeases?: number
}

const defaults = { maxStall: '30s', maxLeases: 4096 } as const

const maxGrants = 256
const longTtlMs = 40_000

/** How long a returned lease waits for its next use before it is revoked. */
const idleMs = 5_000
/** The limit on such idle leases. Further ones are revoked at once. */
const maxIdle = 256
const revokeTimeoutMs = 1_000

type Renewer = Pick<RenewalRunner, 'request' | 'close'>

/**
 * Renews a store's leases at least every third of their TTL. If the engine supports it, a worker thread does
 * this, so that a blocked event loop does not lose them. Share one keeper among the blocks of a process.
 */
export class LeaseKeeper {
  /** @internal Lets others end this process's leases when it dies. Set by `open`. Without it, they just expire. */
  holders: Holders | undefined
  readonly #store: Store
  readonly #world: World
  readonly #maxStallMs: number
  readonly #maxLeases: number
  /** Shared memory, in which the renewal thread records each lease's last renewal. Each lease has one slot. */
  readonly #slots: SharedSlots
  readonly #freeSlots: number[]
  readonly #slotOf = new Map<LeaseId, number>()
  readonly #kept = new Map<LeaseId, KeptLeaseHandle>()
  /** Returned leases, oldest first. They are renewed until they are reused or revoked. */
  readonly #idle = new Map<LeaseId, { readonly lease: KeptLeaseHandle; readonly sinceMs: number }>()
  #idleTimer: Timer | undefined
  /** Why each lease's last renewal failed, for the error if it is lost. */
  readonly #failures = new Map<LeaseId, string>()
  readonly #watch: LoopWatch
  readonly #owner: KeptLeaseOwner
  /** Limits the grants in flight. A TTL counts from the request, so grants must not queue in the engine. */
  readonly #grants = new EntryGate(maxGrants)
  /** The number of grants in flight. */
  #granting = 0
  #renewer: Renewer | undefined
  #lateStart: Timer | undefined
  #hasThread = false
  #hasExtended = false
  #isClosed = false

  constructor(store: Store, world: World, options: LeaseKeeperOptions = {}) {
    assertKnownOptions(options, ['maxStall', 'maxLeases'])
    this.#store = store
    this.#world = forUpkeep(world)
    this.#maxStallMs = Math.max(1, durationArgument('maxStall', options.maxStall ?? defaults.maxStall))
    this.#maxLeases = wholeNumber('maxLeases', options.maxLeases ?? defaults.maxLeases, 1, 1_000_000)
    // Idle leases do not count against `maxLeases`.
    const slots = this.#maxLeases + maxIdle
    this.#slots = SharedSlots.allocate(slots)
    this.#freeSlots = Array.from({ length: slots }, (_, index) => firstLeaseSlot + index).reverse()
    this.#watch = new LoopWatch(this.#world, {
      maxIntervalMs: this.#maxStallMs / 4,
      onTick: (nowMs) => {
        this.#slots.applicationAliveMs = nowMs
      },
    })
    this.#owner = this.#createOwner()
  }

  /** The number of leases in use. */
  get size(): number {
    return this.#kept.size - this.#idle.size
  }

  /**
   * Grants or reuses a lease, and keeps renewing it. Rejects like `grantLease`, or with `timeout` if the
   * grant took so long that the lease may have expired.
   */
  async keep(ttl: Duration, options: CallOptions = {}): Promise<KeptLease> {
    const ttlMs = leaseTtlMs('ttl', ttl)
    this.#assertOpen()
    const firstCheck = this.holders?.start(options.signal)
    if (firstCheck !== undefined) await firstCheck.then(() => this.#assertOpen())
    const idle = options.signal?.aborted === true ? undefined : this.#takeIdle(ttlMs)
    if (idle !== undefined) return idle
    const slot = this.size + this.#granting < this.#maxLeases ? this.#freeSlots.pop() : undefined
    if (slot === undefined) {
      throw refusal('overloaded', 'this process holds too many leases; release some, or raise maxLeases', {
        limit: this.#maxLeases,
      })
    }
    this.#granting += 1
    let kept: KeptLease
    try {
      const { grant, sentMs } = await this.#grant(ttlMs, options)
      kept = this.#add(grant, slot, sentMs)
    } catch (error) {
      this.#freeSlots.push(slot)
      throw error
    } finally {
      this.#granting -= 1
    }
    const marked = this.holders?.add(kept, options)
    return marked === undefined ? kept : await this.#onceMarked(kept, marked)
  }

  /**
   * Stops all renewals, and fires each lease's `lost` signal. Unused leases are revoked, and the others
   * expire. Idempotent.
   */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#idleTimer?.cancel()
    const left = this.holders?.close()
    const revoked = Promise.all([...this.#idle.values()].map(({ lease }) => this.#dropIdle(lease)))
    for (const kept of [...this.#kept.values()]) {
      kept.lose(
        lostError('closed', 'the lease is no longer renewed, because the client that held it was closed'),
      )
    }
    this.#renewer?.close()
    this.#renewer = undefined
    this.#watch.stop()
    this.#world.clock.advanceListeners?.delete(this.#outlastAdvance)
    await revoked
    if (left !== undefined) await left
  }

  #assertOpen(): void {
    if (this.#isClosed) {
      throw refusal('closed', 'cannot acquire a lease, because the client is closed')
    }
  }

  async #grant(ttlMs: number, options: CallOptions): Promise<{ grant: LeaseGrant; sentMs: number }> {
    const { signal, ...rest } = options
    const { clock } = this.#world
    const sendGrant = async (served?: () => void) => {
      signal?.throwIfAborted()
      const sentMs = clock.monotonicMs()
      const grant = await this.#store.grantLease({ ttlMs }, rest)
      served?.()
      return { grant, sentMs }
    }
    if (signal?.aborted === true) throw abortedError(signal)
    const granting = rest.timeoutMs === undefined ? this.#grants.pass(clock, signal, sendGrant) : sendGrant()
    try {
      return await untilAborted(granting, signal)
    } catch (error) {
      // The caller has left, so a lease that is still granted has no owner.
      granting.then(({ grant }) => this.#revokeQuietly(grant.lease)).catch(() => {})
      throw error
    }
  }

  #add(grant: LeaseGrant, slot: number, sentMs: number): KeptLease {
    const { lease, ttlMs } = grant
    const isLate = !isHeldAt(this.#world.clock.monotonicMs(), sentMs, ttlMs)
    if (this.#isClosed || isLate) {
      void this.#revokeQuietly(lease)
      this.#assertOpen()
      throw refusal('timeout', `granting the lease took longer than its TTL of ${ttlMs} ms; use a longer TTL`)
    }
    if (this.#renewer === undefined) detached(() => this.#startRenewalFor(ttlMs))
    this.#slots.setSentMs(slot, sentMs)
    this.#slotOf.set(lease, slot)
    this.#watch.start(ttlMs)
    this.#world.clock.advanceListeners?.add(this.#outlastAdvance)
    const kept = new KeptLeaseHandle(this.#owner, { lease, ttlMs, slot })
    this.#kept.set(lease, kept)
    if (this.#world.clock.isFake) this.#extend(kept)
    this.#startRenewing(kept)
    return kept
  }

  /** Returns a new lease once it is recorded as this process's, and revokes it if that wait fails. */
  async #onceMarked(kept: KeptLease, marked: Promise<void>): Promise<KeptLease> {
    try {
      await marked
      this.#assertOpen()
      return kept
    } catch (error) {
      kept.abandon()
      void this.#revokeQuietly(kept.id)
      throw error
    }
  }

  /** Reuses the most recently returned lease, so that the others age and are revoked. */
  #takeIdle(ttlMs: number): KeptLease | undefined {
    const nowMs = this.#world.clock.monotonicMs()
    for (const { lease } of [...this.#idle.values()].reverse()) {
      if (lease.ttlMs !== ttlMs || !lease.isValid || lease.validUntilMs() - nowMs < ttlMs / 2) continue
      this.#idle.delete(lease.id)
      return lease
    }
    return undefined
  }

  /** Makes a returned lease idle. It gets a new handle, since its former user keeps the ended one. */
  #takeBack({ id, ttlMs, slot }: KeptLeaseHandle): void {
    const lease = new KeptLeaseHandle(this.#owner, { lease: id, ttlMs, slot })
    this.#kept.set(id, lease)
    this.#idle.set(id, { lease, sinceMs: this.#world.clock.monotonicMs() })
    if (this.#idle.size > maxIdle || this.#world.isServerless === true) void this.#dropIdle(lease)
    else this.#idleTimer ??= this.#world.timers.after(idleMs, () => this.#sweepIdle())
  }

  #sweepIdle(): void {
    this.#idleTimer = undefined
    const nowMs = this.#world.clock.monotonicMs()
    for (const { lease, sinceMs } of [...this.#idle.values()]) {
      const leftMs = sinceMs + idleMs - nowMs
      if (leftMs > 0) {
        this.#idleTimer = this.#world.timers.after(leftMs, () => this.#sweepIdle())
        return
      }
      void this.#dropIdle(lease)
    }
  }

  async #dropIdle(lease: KeptLeaseHandle): Promise<void> {
    lease.abandon()
    await this.#revokeQuietly(lease.id, { timeoutMs: revokeTimeoutMs })
  }

  #createOwner(): KeptLeaseOwner {
    return {
      world: this.#world,
      slots: this.#slots,
      lapseError: (lease) =>
        lapseError({
          nowMs: this.#world.clock.monotonicMs(),
          sentMs: lease.sentMs,
          ttlMs: lease.ttlMs,
          stall: this.#watch.longestSince(lease.sentMs),
          thread: this.#hasThread
            ? { aliveMs: this.#slots.threadAliveMs, stall: this.#slots.threadStall }
            : undefined,
          maxStallMs: this.#maxStallMs,
          lastFailure: this.#failures.get(lease.id),
        }),
      overdue: (lease) => {
        const parts = { store: this.#store, world: this.#world, slots: this.#slots }
        if (this.#hasThread) void renewForThread(parts, lease, this.#failures.get(lease.id))
      },
      forget: (lease) => this.#forget(lease),
      takeBack: (lease) => this.#takeBack(lease),
      revoke: (lease, options) => this.#revoke(lease, options),
    }
  }

  /** Makes up for the renewals that a jump of fake timers has skipped. */
  readonly #outlastAdvance = (): void => {
    for (const kept of this.#kept.values()) this.#extend(kept)
  }

  /** Under fake timers, keeps a lease alive in the store until it is forgotten. */
  #extend({ id, slot }: KeptLeaseHandle): void {
    this.#hasExtended = true
    if (this.#store.extendLease?.(id, Infinity))
      this.#slots.advanceSentMs(slot, this.#world.clock.monotonicMs())
  }

  /** Stops renewing a lease. Its slot is freed when the renewer has confirmed that. */
  #forget(lease: LeaseId): void {
    this.#kept.delete(lease)
    this.#idle.delete(lease)
    this.#failures.delete(lease)
    this.holders?.forget(lease)
    if (this.#hasExtended) this.#store.extendLease?.(lease, 0)
    if (this.#renewer === undefined) this.#freeSlotOf(lease)
    else this.#renewer.request({ type: 'remove', lease })
    if (this.#kept.size > 0) return
    this.#watch.stop()
    this.#lateStart?.cancel()
    this.#lateStart = undefined
  }

  async #revoke(lease: LeaseId, options?: CallOptions): Promise<void> {
    await this.#store.revokeLease(lease, options).catch(ifError('lease-not-found'))
  }

  async #revokeQuietly(lease: LeaseId, options?: CallOptions): Promise<void> {
    try {
      await this.#revoke(lease, options)
    } catch (error) {
      this.#world.logger.log('debug', 'could not revoke an unused lease; it will expire', {
        lease,
        error: String(error),
      })
    }
  }

  /** Starts the renewer. A starting thread slows the first work, so it starts later if the TTL outlasts any stall. */
  #startRenewalFor(ttlMs: number): void {
    const start = (): void => this.#renewWith(this.#startRenewer())
    const outlastsStall =
      ttlMs >= longTtlMs && ttlMs * heldFraction >= minRenewalMs + this.#maxStallMs + reconnectMs
    if (!outlastsStall) start()
    else this.#lateStart ??= this.#world.timers.after(minRenewalMs, start)
  }

  #renewWith(renewer: Renewer): void {
    this.#lateStart?.cancel()
    this.#renewer = renewer
    for (const kept of this.#kept.values()) this.#startRenewing(kept)
  }

  #startRenewing({ id: lease, slot, ttlMs, sentMs }: KeptLeaseHandle): void {
    const intervalMs = renewalIntervalMs(ttlMs, this.#world.maxOutageMs)
    this.#renewer?.request({ type: 'add', lease, slot, ttlMs, sentMs, intervalMs })
  }

  #startRenewer(): Renewer {
    const { renewal } = this.#store
    if (renewal === undefined || this.#world.isServerless === true) return this.#startLoopRenewer()
    try {
      return this.#startThread(renewal)
    } catch (error) {
      this.#world.logger.log(
        'warn',
        'could not start the lease renewal thread; leases are renewed on the event loop instead, and can expire if it is blocked',
        { error: String(error) },
      )
      return this.#startLoopRenewer()
    }
  }

  #startThread(renewal: RenewalSource): Renewer {
    this.#slots.threadAliveMs = this.#world.clock.monotonicMs()
    const thread = this.#world.threads.start(renewal.entry, {
      engine: renewal.engine,
      shared: this.#slots.buffer,
      maxStallMs: this.#maxStallMs,
    })
    this.#hasThread = true
    thread.onMessage((message) => this.#onNotice(message as RenewalNotice))
    const renewer: Renewer = {
      request: (request: RenewalRequest) => thread.post(request),
      close: () => void thread.stop(),
    }
    thread.onExit((error) => this.#onThreadExit(renewer, error))
    return renewer
  }

  #startLoopRenewer(): Renewer {
    this.#hasThread = false
    return new RenewalRunner({
      store: this.#store,
      world: this.#world,
      slots: this.#slots,
      maxStallMs: Number.MAX_VALUE,
      notify: (notice) => this.#onNotice(notice),
    })
  }

  /** Falls back to renewing on the event loop. */
  #onThreadExit(thread: Renewer, error: Error | undefined): void {
    if (this.#isClosed || this.#renewer !== thread) return
    const isMissing = (error as { readonly code?: unknown } | undefined)?.code === 'MODULE_NOT_FOUND'
    this.#world.logger.log(
      'warn',
      'the thread that renews leases ended; the event loop renews them from now on',
      {
        error: error === undefined ? 'none' : String(error),
        ...(isMissing
          ? { advice: 'if this program is bundled, mark althing as external (docs/start/installation.md)' }
          : {}),
      },
    )
    for (const lease of this.#slotOf.keys()) if (!this.#kept.has(lease)) this.#freeSlotOf(lease)
    this.#renewWith(this.#startLoopRenewer())
  }

  #onNotice(notice: RenewalNotice): void {
    if (notice.type === 'removed') this.#freeSlotOf(notice.lease)
    else if (notice.type === 'gaveUp') this.#onGaveUp(notice.lease, notice.reason)
    else if (this.#kept.has(notice.lease)) this.#failures.set(notice.lease, notice.message)
  }

  #onGaveUp(lease: LeaseId, reason: 'gone' | 'lapsed'): void {
    const kept = this.#kept.get(lease)
    if (kept?.isValid === true) {
      kept.lose(
        reason === 'gone'
          ? revokedError(lease)
          : lostError('store-unreachable', `lease ${lease} was not renewed in time`, { lease }),
      )
    }
    // Free the slot only now, since the lease's handle reads it until it has ended.
    this.#freeSlotOf(lease)
  }

  #freeSlotOf(lease: LeaseId): void {
    const slot = this.#slotOf.get(lease)
    if (slot === undefined) return
    this.#slotOf.delete(lease)
    this.#freeSlots.push(slot)
  }
}
