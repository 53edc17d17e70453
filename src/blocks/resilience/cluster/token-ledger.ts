import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'

/** What the store knows of a limit. Its absence means a full bucket. */
export interface TokenRecord {
  readonly tokens: number
  /** Time that is known to have passed since its time began, in milliseconds. */
  readonly atMs: number
  /** How often its time has begun anew. */
  readonly fillings: number
  /** Wall time up to which the refill is counted. It never goes back, so a clock that is ahead gains its lead only once. */
  readonly wallMs?: number
}

export interface TokenBounds {
  readonly calls: number
  readonly everyMs: number
}

/**
 * One instance's view of a token bucket that many share. Pure: time is given.
 *
 * No clock is shared. Each instance adds to the record's time only what it has measured itself since it saw an earlier state of the record. So the record's time is
 * never ahead of real time, and neither is the refill. A bucket that is full gains nothing until something is taken, and the moment of a write is known only to lie before its answer: so
 * the time of a bucket that was full begins with the answer.
 *
 * The record's time can lag, when a newcomer writes after a quiet spell. Another instance may make up for the lag later, but the bucket might have run over meanwhile. So half a
 * bucket is the most that is made up, and the time begins anew whenever the bucket is at least half full.
 *
 * An instance that has not seen this time begin cannot measure the record's age. Only then does it ask the wall clock, if it is given one.
 */
export class TokenLedger {
  readonly #bounds: TokenBounds
  #record: TokenRecord
  #createRevision = 0
  #modRevision = 0
  #seen = { version: 0, atMs: Number.NEGATIVE_INFINITY }
  #writesPerMs = 0
  /** The record is this instance's last write. */
  #isOwn = false
  /** The record's time, less the own clock: the most that was ever seen. */
  #aheadMs: number

  constructor(bounds: TokenBounds, nowMs: number) {
    this.#bounds = bounds
    this.#record = { tokens: bounds.calls, atMs: 0, fillings: 0 }
    this.#aheadMs = -nowMs
  }

  /** Of all instances, between the last two states of the record that others have made. */
  get writesPerMs(): number {
    return this.#writesPerMs
  }

  /** Of the record that {@link take} has built upon. 0: there was none. */
  get modRevision(): number {
    return this.#modRevision
  }

  /** The record as the store has it now. */
  see(
    kv: Pick<KeyValue, 'value' | 'createRevision' | 'modRevision' | 'version'> | undefined,
    nowMs: number,
    nowWallMs: number | undefined,
  ): void {
    const { calls, everyMs } = this.#bounds
    const {
      tokens = calls,
      atMs = 0,
      fillings = 0,
      wallMs,
    } = (kv && objectFromBytes<TokenRecord>(kv.value)) ?? {}
    const aheadMs = atMs - nowMs
    const wallAgeMs = wallMs === undefined || nowWallMs === undefined ? 0 : Math.max(0, nowWallMs - wallMs)
    const ageMs = Math.min(wallAgeMs, tokens < 0 ? 2 * everyMs : everyMs, nowMs - this.#seen.atMs)
    const createRevision = kv?.createRevision ?? 0
    const version = kv?.version ?? 0
    if (nowMs > this.#seen.atMs) {
      this.#writesPerMs = Math.max(0, version - this.#seen.version) / (nowMs - this.#seen.atMs)
      this.#seen = { version, atMs: nowMs }
    }
    const isSameTime = createRevision === this.#createRevision && fillings === this.#record.fillings
    const lagMs = Math.min(Math.max(0, this.#aheadMs - aheadMs), everyMs / 2)
    this.#aheadMs = aheadMs + (isSameTime ? lagMs : ageMs)
    this.#record = { tokens, atMs, fillings, wallMs }
    this.#isOwn = false
    this.#createRevision = createRevision
    this.#modRevision = kv?.modRevision ?? 0
  }

  /** What {@link take} returned is in the store since this revision. `nowMs`: when the answer came. */
  wrote(record: TokenRecord, revision: number, nowMs: number): void {
    if (record.fillings !== this.#record.fillings) this.#aheadMs = record.atMs - nowMs
    this.#record = record
    this.#isOwn = true
    this.#modRevision = revision
    if (this.#createRevision === 0) this.#createRevision = revision
  }

  /** The answer of a server that keeps the bucket itself. Its `state` takes the place of the revision. */
  told(tokens: number, state: number, nowMs: number): void {
    this.#record = { tokens, atMs: 0, fillings: 0 }
    this.#aheadMs = -nowMs
    this.#modRevision = state
  }

  /** Undoes a part of the last take. If another instance has written since, the next look drops these tokens. */
  giveBack(tokens: number): void {
    if (this.#isOwn) this.#record = { ...this.#record, tokens: this.#record.tokens + tokens }
  }

  /** The record without up to `want` tokens, as it is to be written; `undefined` when there is not one. */
  take(
    want: number,
    nowMs: number,
    nowWallMs: number,
  ): { readonly taken: number; readonly record: TokenRecord } | undefined {
    const taken = Math.min(want, this.left(nowMs))
    if (taken < 1) return undefined
    return { taken, record: this.withTokens(Math.max(0, this.tokens(nowMs) - taken), nowMs, nowWallMs) }
  }

  /** Below zero after a cost was corrected upwards. */
  tokens(nowMs: number): number {
    return this.#now(nowMs).tokens
  }

  /** The record to write so that `left` tokens remain. */
  withTokens(left: number, nowMs: number, nowWallMs: number): TokenRecord {
    const { tokens, atMs, fillings } = this.#now(nowMs)
    const wallMs = Math.max(nowWallMs, (this.#record.wallMs ?? -Infinity) + atMs - this.#record.atMs)
    const isHigh = Math.max(tokens, left) >= this.#bounds.calls / 2
    return isHigh
      ? { tokens: left, atMs: 0, fillings: fillings + 1, wallMs }
      : { tokens: left, atMs, fillings, wallMs }
  }

  /** If nobody has taken any since the last look. */
  left(nowMs: number): number {
    return Math.floor(this.#now(nowMs).tokens + 1e-6)
  }

  /** Until there is a token, if nobody else takes it. */
  waitMs(nowMs: number): number {
    const { calls, everyMs } = this.#bounds
    return Math.max(0, 1 - this.#now(nowMs).tokens) * (everyMs / calls)
  }

  #now(nowMs: number): TokenRecord {
    const { calls, everyMs } = this.#bounds
    const atMs = Math.max(this.#record.atMs, nowMs + this.#aheadMs)
    const refill = ((atMs - this.#record.atMs) * calls) / everyMs
    return { ...this.#record, tokens: Math.min(calls, this.#record.tokens + refill), atMs }
  }
}
