import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'

/** A shared limit's bucket, as the store holds it. A missing record means a full bucket. */
export interface TokenRecord {
  readonly tokens: number
  /** The record's own clock: the milliseconds that are known to have passed since it was last reset. */
  readonly atMs: number
  /** How often the record's clock has been reset. Readings of the clock are comparable only while this is the same. */
  readonly fillings: number
  /** The wall time up to which the refill is counted. It never goes back, so a fast clock gains its lead only once. */
  readonly wallMs?: number
}

export interface TokenBounds {
  readonly calls: number
  readonly everyMs: number
}

/**
 * One instance's view of a shared token bucket. Pure: time is given.
 *
 * The instances share no clock, so the record has its own. An instance advances it only by the time that it has
 * measured since it saw an earlier state of the record. So that clock, and with it the refill, is never ahead of real
 * time. A full bucket gains nothing until tokens are taken, and a write is only known to precede its reply. So after
 * a write to a full bucket, the clock starts at the reply.
 *
 * The record's clock can lag, when a new instance writes after a quiet period. Another instance may make up for the
 * lag later, but the bucket might have overflowed meanwhile. So at most half a bucket is made up, and the clock is
 * reset whenever the bucket is at least half full.
 *
 * An instance that has not seen the record since the last reset cannot measure its age. Only then does it use the
 * wall clock, if it is given one.
 */
export class TokenLedger {
  readonly #bounds: TokenBounds
  #record: TokenRecord
  #createRevision = 0
  #modRevision = 0
  #seen = { version: 0, atMs: Number.NEGATIVE_INFINITY }
  #writesPerMs = 0
  /** Whether this instance wrote the record last. */
  #isOwn = false
  /** The record's clock minus the local monotonic clock: the largest difference seen since the last reset. */
  #aheadMs: number

  constructor(bounds: TokenBounds, nowMs: number) {
    this.#bounds = bounds
    this.#record = { tokens: bounds.calls, atMs: 0, fillings: 0 }
    this.#aheadMs = -nowMs
  }

  /** The write rate of all instances, measured between the last two reads of the record. */
  get writesPerMs(): number {
    return this.#writesPerMs
  }

  /** The revision of the record on which {@link take} builds, or 0 if there was none. */
  get modRevision(): number {
    return this.#modRevision
  }

  /** Adopts the record that the store holds now, and estimates how far its clock has advanced since it was written. */
  see(
    kv: Pick<KeyValue, 'value' | 'createRevision' | 'modRevision' | 'version'> | undefined,
    nowMs: number,
    nowWallMs: number | undefined,
  ): void {
    const { calls, everyMs } = this.#bounds
    const stored = kv && objectFromBytes<TokenRecord>(kv.value)
    const { tokens = calls, atMs = 0, fillings = 0, wallMs } = stored ?? {}
    const aheadMs = atMs - nowMs
    const wallAgeMs = wallMs === undefined || nowWallMs === undefined ? 0 : Math.max(0, nowWallMs - wallMs)
    // The record is no older than the last read. An age beyond a full refill, longer after an overdraft, adds nothing.
    const ageMs = Math.min(wallAgeMs, tokens < 0 ? 2 * everyMs : everyMs, nowMs - this.#seen.atMs)
    const createRevision = kv?.createRevision ?? 0
    const version = kv?.version ?? 0
    if (nowMs > this.#seen.atMs) {
      this.#writesPerMs = Math.max(0, version - this.#seen.version) / (nowMs - this.#seen.atMs)
      this.#seen = { version, atMs: nowMs }
    }
    const isSameClock = createRevision === this.#createRevision && fillings === this.#record.fillings
    const lagMs = Math.min(Math.max(0, this.#aheadMs - aheadMs), everyMs / 2)
    this.#aheadMs = aheadMs + (isSameClock ? lagMs : ageMs)
    this.#record = { tokens, atMs, fillings, wallMs }
    this.#isOwn = false
    this.#createRevision = createRevision
    this.#modRevision = kv?.modRevision ?? 0
  }

  /** Notes that the record from {@link take} was stored at `revision`. `nowMs` is when the reply came. */
  wrote(record: TokenRecord, revision: number, nowMs: number): void {
    if (record.fillings !== this.#record.fillings) this.#aheadMs = record.atMs - nowMs
    this.#record = record
    this.#isOwn = true
    this.#modRevision = revision
    if (this.#createRevision === 0) this.#createRevision = revision
  }

  /** Adopts the reply of a server that keeps the bucket itself. Its `state` takes the place of the revision. */
  seeServerReply(tokens: number, state: number, nowMs: number): void {
    this.#record = { tokens, atMs: 0, fillings: 0 }
    this.#aheadMs = -nowMs
    this.#modRevision = state
  }

  /** Undoes part of the last take. If another instance has written since, the next read drops these tokens. */
  giveBack(tokens: number): void {
    if (this.#isOwn) this.#record = { ...this.#record, tokens: this.#record.tokens + tokens }
  }

  /** Takes up to `want` tokens, and returns the record to write. Returns `undefined` if there is no whole token. */
  take(
    want: number,
    nowMs: number,
    nowWallMs: number,
  ): { readonly taken: number; readonly record: TokenRecord } | undefined {
    const taken = Math.min(want, this.left(nowMs))
    if (taken < 1) return undefined
    return { taken, record: this.withTokens(Math.max(0, this.tokens(nowMs) - taken), nowMs, nowWallMs) }
  }

  /** The tokens in the bucket. The number is negative after a cost was corrected upwards. */
  tokens(nowMs: number): number {
    return this.#refilled(nowMs).tokens
  }

  /** The record to write so that `left` tokens remain. */
  withTokens(left: number, nowMs: number, nowWallMs: number): TokenRecord {
    const { tokens, atMs, fillings } = this.#refilled(nowMs)
    const wallMs = Math.max(nowWallMs, (this.#record.wallMs ?? -Infinity) + atMs - this.#record.atMs)
    const isHigh = Math.max(tokens, left) >= this.#bounds.calls / 2
    return isHigh
      ? { tokens: left, atMs: 0, fillings: fillings + 1, wallMs }
      : { tokens: left, atMs, fillings, wallMs }
  }

  /** The whole tokens left, if no other instance has taken any since the last read. */
  left(nowMs: number): number {
    return Math.floor(this.#refilled(nowMs).tokens + 1e-6)
  }

  /** The time until there is a token, if no other instance takes it. */
  waitMs(nowMs: number): number {
    const { calls, everyMs } = this.#bounds
    return Math.max(0, 1 - this.#refilled(nowMs).tokens) * (everyMs / calls)
  }

  #refilled(nowMs: number): TokenRecord {
    const { calls, everyMs } = this.#bounds
    const atMs = Math.max(this.#record.atMs, nowMs + this.#aheadMs)
    const refill = ((atMs - this.#record.atMs) * calls) / everyMs
    return { ...this.#record, tokens: Math.min(calls, this.#record.tokens + refill), atMs }
  }
}
