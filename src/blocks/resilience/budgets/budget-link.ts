import { anySignal } from '../../../core/base/any-signal.ts'
import { detached } from '../../../core/base/async-context.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import { putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { followRange } from '../../../core/block/range-follower.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import { isPermanent, reportFailure } from '../../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { EntryLeases } from '../../../core/leases/entry-leases.ts'
import { budgetKey } from '../cluster/limit-buckets.ts'
import type { Amounts } from './amounts.ts'
import { type Bounds, type BudgetRecord, fullRecord } from './budget-record.ts'
import { BudgetShare } from './budget-share.ts'
import type { Waiter } from './fair-queue.ts'

export interface LinkParts extends StoreParts {
  readonly leases: EntryLeases
  readonly name: string
  readonly closing: AbortSignal
  /** An operator may change them. */
  readonly bounds: () => Bounds
}

export interface Call extends Waiter {
  grant(): void
  fail(error: unknown): void
  /** Called at most once, when the wait turns out to be longer than a write to the store. */
  waitsLong(): void
}

const minLifeMs = 1_000
/** A process that sleeps for longer watches the record, since a refund may shorten its wait. */
const watchFromMs = 1_500
export const maxPauseMs = 60_000
const closeMs = 2_000
const races = { minMs: 2, maxMs: 100 }
const failures = { minMs: 100, maxMs: 1_000 }

/** Serves one process's waiters, and keeps its {@link BudgetShare} in step with the store. */
export class BudgetLink {
  readonly id: string
  readonly #parts: LinkParts
  readonly #key: string
  readonly #share: BudgetShare<Call>
  readonly #fresh = new Set<Call>()
  #stored: { readonly record: BudgetRecord | undefined; readonly revision: number } = {
    record: undefined,
    revision: 0,
  }
  /** The record's time less the monotonic clock. It follows the fastest clock, so that one gains its lead only once. */
  #offsetMs: number
  #alarm: { readonly atMs: number; readonly isAwaited: boolean; readonly timer: Timer } | undefined
  #syncing: Promise<void> | undefined
  #retries = 0
  #retryAtMs = 0
  #lifeMs = minLifeMs
  #watch: AbortController | undefined

  constructor(parts: LinkParts) {
    const { clock } = parts.world
    this.id = randomId(parts.world)
    this.#parts = parts
    this.#key = budgetKey(parts.name)
    this.#share = new BudgetShare(this.id, parts.bounds)
    this.#offsetMs = clock.wallMs() - clock.monotonicMs()
  }

  get waiters(): ReadonlySet<Waiter> {
    return this.#share.queue.waiters
  }

  add(call: Call): void {
    this.#share.queue.add(call)
    this.#fresh.add(call)
    this.#pump()
  }

  /** False if it no longer waits. */
  remove(call: Call): boolean {
    if (!this.#share.queue.remove(call)) return false
    this.#fresh.delete(call)
    // Its booking may take hours to be paid, and would hold up the others.
    if (this.waiters.size === 0) this.#share.giveBack(this.#nowMs)
    this.#pump()
    return true
  }

  /** A call has cost this much more than its estimate. */
  correct(call: Waiter, amounts: Amounts, weight: number): void {
    this.#share.queue.correct(call, weight)
    this.#share.charge(amounts, this.#nowMs)
    this.#pump()
  }

  throttle(forMs: number): void {
    this.#share.throttle(this.#nowMs + Math.min(forMs, maxPauseMs), this.#nowMs)
    this.#pump()
  }

  /** Call it after the bounds have changed. */
  refresh(): void {
    if (this.waiters.size === 0) return
    this.#share.see(this.#record, this.#nowMs)
    this.#pump()
  }

  /** Call it once `closing` has fired. It returns the unused tokens, and stores the last corrections. */
  async close(): Promise<void> {
    const share = this.#share
    this.#failAll(this.#parts.closing.reason)
    this.#alarm?.timer.cancel()
    const flush = async (): Promise<void> => {
      await this.#syncing
      share.giveBack(this.#nowMs)
      for (let tries = 0; tries < 3 && share.syncMs < Infinity; tries++) await this.#write()
    }
    await settledWithin(this.#parts.world, flush(), closeMs)
  }

  get #nowMs(): number {
    return this.#parts.world.clock.monotonicMs() + this.#offsetMs
  }

  get #record(): BudgetRecord {
    return this.#stored.record ?? fullRecord(this.#parts.bounds(), this.#nowMs)
  }

  #pump(): void {
    if (this.#parts.closing.aborted) return
    const share = this.#share
    const nowMs = this.#nowMs
    for (let call = share.serve(nowMs); call !== undefined; call = share.serve(nowMs)) {
      this.#fresh.delete(call)
      call.grant()
    }
    if (share.isShort) for (const call of this.#fresh) if (this.#fresh.delete(call)) call.waitsLong()
    const syncMs = Math.max(share.syncMs, this.#retryAtMs)
    if (syncMs <= nowMs) this.#syncing ??= detached(() => this.#sync())
    const atMs = Math.min(share.changeMs(nowMs), this.#syncing === undefined ? syncMs : Infinity)
    const isAwaited = this.waiters.size > 0
    if (!isAwaited) this.#stopWatching()
    else if (atMs - nowMs > watchFromMs && this.#syncing === undefined) this.#watch ??= this.#startWatching()
    const alarm = this.#alarm
    if (alarm?.atMs === atMs && alarm.isAwaited === isAwaited) return
    alarm?.timer.cancel()
    const ring = (): void => {
      this.#alarm = undefined
      this.#pump()
    }
    const { timers } = this.#parts.world
    const timer = atMs < Infinity && detached(() => timers.after(Math.ceil(atMs - nowMs), ring, isAwaited))
    this.#alarm = timer ? { atMs, isAwaited, timer } : undefined
  }

  async #sync(): Promise<void> {
    const { world, name } = this.#parts
    // Calls of the same turn share the write.
    await Promise.resolve()
    try {
      this.#retries = (await this.#write()) ? 0 : this.#retries + 1
      // The first try rests on an old copy of the record, so its loss is no race.
      if (this.#retries > 1) this.#retryAtMs = this.#nowMs + backoffMs(world.random, races, this.#retries - 2)
    } catch (error) {
      this.#share.isShort = true
      this.#retryAtMs = this.#nowMs + backoffMs(world.random, failures, this.#retries++)
      if (isPermanent(error) || isAlthingError(error, 'closed')) this.#failAll(error)
      if (isAlthingError(error, 'closed')) this.#retryAtMs = Infinity
      else reportFailure(world, 'a budget cannot use the store, so its calls wait', error, { budget: name })
    }
    this.#syncing = undefined
    this.#pump()
  }

  /** False if another process has written first. */
  async #write(): Promise<boolean> {
    const { store, leases, bounds } = this.#parts
    const key = this.#key
    // By then the bucket is full again.
    return await leases.write(3 * bounds().everyMs + maxPauseMs, 1, async (lease) => {
      const sync = this.#share.sync(this.#record, this.#nowMs, this.#lifeMs)
      const compare = [writtenAt(key, this.#stored.revision)]
      const { succeeded, revision, replies } = await store
        .txn({ compare, then: [putJson(key, sync.record, lease)], else: [{ op: 'range', key }] })
        .catch((error: unknown) => {
          if (!isAlthingError(error) || error.outcome !== 'none') sync.lost()
          throw error
        })
      // On a slow store, chunks would otherwise arrive lapsed.
      this.#lifeMs = Math.max(minLifeMs, 4 * (this.#nowMs - sync.record.atMs))
      if (succeeded) {
        sync.written()
        this.#stored = { record: sync.record, revision }
      } else if (replies[0]?.op === 'range') this.#see(replies[0].kvs[0])
      return succeeded
    })
  }

  #see(kv: KeyValue | undefined): void {
    const record = kv && recordIn<BudgetRecord>(kv)
    this.#stored = { record, revision: kv?.modRevision ?? 0 }
    this.#offsetMs += Math.max(0, (record?.atMs ?? 0) - this.#nowMs)
    this.#share.see(this.#record, this.#nowMs)
  }

  #startWatching(): AbortController {
    const { store, world, closing } = this.#parts
    const key = this.#key
    const watch = new AbortController()
    followRange({
      store,
      world,
      range: { key, end: `${key}\u0000` },
      signal: anySignal([closing, watch.signal]),
      onState: ({ kvs, revision }) => {
        if (this.#syncing !== undefined || revision <= this.#stored.revision) return
        this.#see(kvs.get(key))
        this.#pump()
      },
      // Without the watch, waiters still get their turn at the booked time.
    }).catch(() => {})
    return watch
  }

  #stopWatching(): void {
    this.#watch?.abort()
    this.#watch = undefined
  }

  #failAll(error: unknown): void {
    this.#fresh.clear()
    for (const call of this.#share.queue.waiters) if (this.#share.queue.remove(call)) call.fail(error)
  }
}
