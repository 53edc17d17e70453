import { detached } from '../../../core/base/async-context.ts'
import { putJson, writtenAt } from '../../../core/block/key-operations.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { isAlthingError, AlthingError } from '../../../core/contracts/errors.ts'
import type { PlainKeys } from '../../../core/contracts/plain-keys.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { EntryLeases } from '../../../core/leases/entry-leases.ts'
import { TokenBucket } from '../../../core/base/token-bucket.ts'
import { type Charge, chargeBucket, type Charged, type RateLimit } from '../rate-limit.ts'
import type { LimitCensus } from './limit-census.ts'
import { SharedCosts } from './shared-costs.ts'
import { type TokenBounds, TokenLedger, type TokenRecord } from './token-ledger.ts'

export interface SharedLimitParts {
  readonly store: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random' | 'logger'>
  /** The limit's name, for the log and the census. */
  readonly name: string
  readonly leases: EntryLeases
  /** If set, the processes split the limit evenly during a store outage, and `aloneShare` bounds only borrowing. */
  readonly census?: LimitCensus | undefined
}

export interface SharedLimitRules extends TokenBounds {
  /** The fraction of `calls` allowed without an answer from the store. With 0, no wall clock is trusted either. */
  readonly aloneShare: number
  readonly failOpen?: boolean
}

/** A chunk of tokens expires after this fraction of `every`. The limit can be exceeded by at most as much. */
export const chunkLifeShare = 0.2
const maxPaceMs = 2_000
/** The fraction of the current streak of calls that is prefetched. No more than that can go unused. */
const aheadShare = 0.1
const maxAnswerMs = 500
/** About how long the store is left alone after it has failed. */
const outageMs = 1_000
const maxAttempts = 4
const maxAttemptsInPlenty = 12
/** Bounds how long an instance leaves the tokens to others, in halves of `#paceMs`. */
const maxCrowd = 20
/** An unused limit's record expires after at least this long. By then its bucket is full anyway. */
const minRecordMs = 20_000

// A rate limit that all instances share. Each instance takes a chunk of tokens from the store, sized by its recent
// use, and spends it locally. Unspent tokens expire soon, so however many instances there are, the limit is exceeded
// by at most the refill during one chunk's life. While the store is down, each uses a local fallback bucket.
//
// `#ledger` is this instance's copy of the bucket. Redis (`plainKeys`) keeps the bucket itself, and other engines
// store it as a record that is changed by compare-and-swap.
export class SharedLimit implements RateLimit {
  readonly #parts: SharedLimitParts
  readonly #key: string
  readonly #recordMs: number
  readonly #lifeMs: number
  /** A busy instance fetches about two chunks in this time. */
  readonly #paceMs: number
  readonly #calls: number
  readonly #everyMs: number
  /** A low limit fetches a token for each call, since a token that one instance holds would be missed at another. */
  readonly #isExact: boolean
  readonly #maxOwed: number
  /** Calls that {@link borrow} or an outage has let through, and the store has not counted yet. */
  #owed = 0
  /** The calls since a chunk was last dropped with tokens left. */
  #streak = 0
  readonly #ledger: TokenLedger
  /** The local bucket that admits calls while the store is down. */
  readonly #fallback: TokenBucket | undefined
  /** What `#fallback` would hold without the calls that the store has not counted. */
  #fallbackAsCounted: TokenBucket | undefined
  /** An estimate of the shared bucket, from the store's answer to the last charge. */
  #afterCharge: TokenBucket | undefined
  readonly #fallbackBounds: { tokensMax: number; tokensPerMs: number }
  readonly #failsOpen: boolean
  #chunkTokens = 0
  #chunkExpiresMs = 0
  /** The calls requested since the last chunk, which was fetched at `#sinceMs`. */
  #requested = 0
  #sinceMs: number
  #waiting = 0
  #fetching: Promise<void> | undefined
  /** No chunk is fetched before this time. */
  #pausedUntilMs = 0
  #isDown = false
  /** An estimate of how many instances compete for the tokens. */
  #crowd = 1
  #costs: SharedCosts | undefined

  constructor(parts: SharedLimitParts, key: string, rules: SharedLimitRules) {
    const { calls, everyMs, aloneShare } = rules
    const nowMs = parts.world.clock.monotonicMs()
    this.#parts = parts
    this.#key = key
    this.#failsOpen = rules.failOpen === true
    this.#recordMs = Math.max(minRecordMs, 2 * everyMs)
    this.#lifeMs = everyMs * chunkLifeShare
    this.#paceMs = Math.min(maxPaceMs, this.#lifeMs)
    this.#calls = calls
    this.#everyMs = everyMs
    const callsPerSecond = (calls * 1_000) / everyMs
    this.#isExact = calls <= 1_000 && callsPerSecond <= 10
    this.#maxOwed = Math.ceil(calls * aloneShare)
    this.#ledger = new TokenLedger(rules, nowMs)
    this.#sinceMs = nowMs
    const callsAlone = calls * aloneShare
    this.#fallbackBounds = { tokensMax: Math.max(1, callsAlone), tokensPerMs: callsAlone / everyMs }
    if (callsAlone > 0) this.#fallback = new TokenBucket(this.#fallbackBounds)
  }

  /** Spends tokens of the current chunk and returns 0, or returns how long to wait. It never waits for the store. */
  take(nowMs: number, calls = 1): number {
    this.#requested += calls
    if (this.#chunkTokens >= calls && nowMs < this.#chunkExpiresMs) {
      this.#chunkTokens -= calls
      this.#streak += calls
      return 0
    }
    if (nowMs < this.#pausedUntilMs) this.#streak += calls
    // During an outage, admit every call or use the fallback bucket, and retry the store in the background.
    if (this.#isDown && this.#failsOpen) {
      if (nowMs >= this.#pausedUntilMs) void this.#fetch()
      return 0
    }
    if (this.#isDown && this.#fallback !== undefined) {
      void this.ask(nowMs)
      return this.#fallback.take(nowMs, calls)
    }
    return Math.max(1, this.#pausedUntilMs - nowMs)
  }

  /** Lets a call through before the store has answered, if the bucket had room when it was last read. */
  borrow(nowMs: number): boolean {
    if (this.#isDown || nowMs < this.#pausedUntilMs || this.#ledger.modRevision === 0) return false
    if (this.#owed >= Math.min(this.#maxOwed, this.#ledger.left(nowMs) + this.#chunkTokens - this.#waiting))
      return false
    this.#owed += 1
    this.#streak += 1
    void this.#fetch()
    return true
  }

  /** The tokens left, as far as this instance knows. */
  left(nowMs: number): number {
    return Math.max(0, this.#ledger.left(nowMs)) + (nowMs < this.#chunkExpiresMs ? this.#chunkTokens : 0)
  }

  /** Fetches a chunk, and resolves within half a second. Returns `undefined` during a pause: see {@link take}. */
  ask(nowMs: number): Promise<void> | undefined {
    if (this.#fetching === undefined && nowMs < this.#pausedUntilMs) return undefined
    this.#waiting += 1
    return this.#fetch()
  }

  /** Charges a cost in the store, after any calls of an outage that it has not counted yet. */
  async charge(charge: Charge): Promise<Charged> {
    const isPaused = this.#isDown && this.#nowMs < this.#pausedUntilMs
    if (isPaused && !charge.isCorrection) return this.#chargeLocally(charge)
    this.#costs ??= new SharedCosts(this.#parts, this.#key, {
      calls: this.#calls,
      everyMs: this.#everyMs,
      recordMs: this.#recordMs,
      trustsWallClock: this.#fallback !== undefined,
    })
    const { clock } = this.#parts.world
    let uncounted = this.#takeUncounted()
    try {
      if (uncounted > 0) await this.#costs.charge({ cost: uncounted, isCorrection: true })
      uncounted = 0
      const charged = await this.#costs.charge(charge)
      const bounds = { tokensMax: this.#calls, tokensPerMs: this.#calls / this.#everyMs }
      this.#afterCharge = new TokenBucket(bounds, charged.left, clock.monotonicMs())
      this.#isDown = false
      return charged
    } catch (error) {
      this.#fallbackAsCounted?.add(uncounted)
      this.#startOutage(error)
      // Do not refund to the fallback bucket what the shared bucket was charged.
      return this.#chargeLocally({ ...charge, cost: Math.max(0, charge.cost) })
    }
  }

  get #nowMs(): number {
    return this.#parts.world.clock.monotonicMs()
  }

  #chargeLocally(charge: Charge): Charged {
    const correct = (cost: number): void => void this.#chargeLocally({ cost, isCorrection: true })
    if (this.#failsOpen || this.#fallback === undefined)
      return { waitMs: this.#failsOpen ? 0 : outageMs, left: 0, correct }
    const size = Math.ceil(this.#fallbackBounds.tokensMax)
    const { waitMs, left } = chargeBucket(this.#fallback, size, charge, this.#nowMs)
    return { waitMs: Math.min(waitMs, outageMs), left, correct }
  }

  #fetch(): Promise<void> {
    const { plainKeys } = this.#parts.store
    this.#fetching ??= detached(() =>
      plainKeys ? this.#fetchFromServer(plainKeys) : this.#fetchInTime(),
    ).finally(() => {
      this.#fetching = undefined
      this.#waiting = 0
      if (this.#owed > 0 && this.#nowMs >= this.#pausedUntilMs) void this.#fetch()
    })
    return this.#fetching
  }

  /** Fetches a chunk by compare-and-swap. A failure or a slow answer starts an outage. */
  async #fetchInTime(): Promise<void> {
    let failure: unknown
    let isAnswered = false
    const fetching = this.#fetchByCas().then(
      () => (isAnswered = true),
      (error: unknown) => (failure = error),
    )
    await settledWithin(this.#parts.world, fetching, maxAnswerMs)
    if (isAnswered) return
    this.#startOutage(
      failure ?? new AlthingError('timeout', `the store gave no answer within ${maxAnswerMs} ms`),
    )
  }

  /** Fetches a chunk from a store that keeps the bucket itself, in one round trip and without races. */
  async #fetchFromServer(keys: PlainKeys): Promise<void> {
    const { clock } = this.#parts.world
    // Wait a microtask, so that the calls of the same turn are counted.
    await Promise.resolve()
    const unused = this.#dropChunk()
    const nowMs = clock.monotonicMs()
    const wanted = this.#nextChunkSize(nowMs)
    const state = this.#ledger.modRevision
    const request = { calls: this.#calls, everyMs: this.#everyMs, wanted, unused, state }
    try {
      const reply = await keys.take(this.#key, request, { timeoutMs: maxAnswerMs })
      this.#ledger.seeServerReply(reply.left, reply.state, this.#nowMs)
      this.#received(reply.taken, wanted, nowMs)
    } catch (error) {
      this.#startOutage(error)
    }
  }

  #startOutage(error: unknown): void {
    const { world, name } = this.#parts
    const { clock, random } = world
    const effect = this.#failsOpen
      ? 'admits all calls (failOpen)'
      : "admits only this process's fallback share of calls (aloneShare)"
    reportFailure(world, `a shared rate limit cannot use the store, and ${effect}`, error, { limit: name })
    this.#sizeFallback()
    this.#isDown = true
    this.#pausedUntilMs = clock.monotonicMs() + outageMs * (0.5 + random.float())
  }

  /** Sizes the fallback bucket at the start of an outage. It starts with no more than the shared bucket had left. */
  #sizeFallback(): void {
    const { census, name, world } = this.#parts
    if (this.#fallback === undefined || this.#isDown) return
    const nowMs = world.clock.monotonicMs()
    if (census !== undefined) {
      const calls = this.#calls / census.processesOf(name)
      Object.assign(this.#fallbackBounds, { tokensMax: Math.ceil(calls), tokensPerMs: calls / this.#everyMs })
    }
    const known = Math.min(this.#ledger.left(nowMs) - this.#owed, this.#afterCharge?.left(nowMs) ?? Infinity)
    const excess = Math.max(0, this.#fallback.left(nowMs) - Math.max(0, known))
    const counted = this.#fallbackAsCounted?.left(nowMs) ?? this.#fallback.left(nowMs)
    this.#fallbackAsCounted = new TokenBucket(this.#fallbackBounds, counted - excess, nowMs)
    this.#fallback.add(-excess)
  }

  /** Returns the outage's calls that the refill has not made up for. The caller must charge them to the store. */
  #takeUncounted(): number {
    if (this.#fallback === undefined || this.#fallbackAsCounted === undefined) return 0
    const nowMs = this.#nowMs
    const calls = Math.max(0, this.#fallbackAsCounted.left(nowMs) - this.#fallback.left(nowMs))
    this.#fallbackAsCounted.add(-calls)
    return calls
  }

  /** Fetches a chunk with compare-and-swap. Rejects if the store fails. */
  async #fetchByCas(): Promise<void> {
    const { clock } = this.#parts.world
    // Wait a microtask, so that the calls of the same turn are counted.
    await Promise.resolve()
    this.#ledger.giveBack(this.#dropChunk())
    const endMs = clock.monotonicMs() + maxAnswerMs / 2
    for (let attempt = 1; ; attempt++) {
      const nowMs = clock.monotonicMs()
      // Losing a race is no reason to refuse calls while there is plenty for all.
      const isPlenty = nowMs < endMs && this.#ledger.left(nowMs) >= this.#calls / 2
      if (attempt > (isPlenty ? maxAttemptsInPlenty : maxAttempts)) break
      const wanted = this.#nextChunkSize(nowMs)
      const chunk = this.#ledger.take(wanted, nowMs, clock.wallMs())
      if (chunk === undefined) break
      if (await this.#write(chunk.record)) return this.#received(chunk.taken, wanted, nowMs)
    }
    this.#backOff()
  }

  /** Drops the current chunk, and returns its unused tokens. */
  #dropChunk(): number {
    const unused = this.#chunkTokens
    if (unused > 0) this.#streak = 0
    this.#chunkTokens = 0
    return unused
  }

  #received(taken: number, wanted: number, askedAtMs: number): void {
    const { clock } = this.#parts.world
    this.#owed += this.#takeUncounted()
    const repaid = Math.min(this.#owed, taken)
    this.#owed -= repaid
    this.#chunkTokens = taken - repaid
    this.#chunkExpiresMs = askedAtMs + this.#lifeMs
    // If the chunk has expired on arrival, the store is too slow to be of use. Treat that as an outage.
    if (clock.monotonicMs() >= this.#chunkExpiresMs) this.#sizeFallback()
    this.#isDown = clock.monotonicMs() >= this.#chunkExpiresMs
    this.#requested = 0
    this.#sinceMs = askedAtMs
    if (taken < wanted) this.#backOff()
  }

  /** Pauses fetching while tokens are scarce, to leave some to others. The more instances write, the longer. */
  #backOff(): void {
    const { clock, random } = this.#parts.world
    const nowMs = clock.monotonicMs()
    // A burst of small chunks looks like a crowd, so the estimate grows in steps.
    this.#crowd = Math.min(maxCrowd, 4 * this.#crowd, Math.max(1, this.#ledger.writesPerMs * this.#paceMs))
    const pauseMs = this.#isExact ? 0 : (this.#paceMs / 2) * this.#crowd * (0.5 + random.float())
    this.#pausedUntilMs = nowMs + Math.max(this.#ledger.waitMs(nowMs), pauseMs)
  }

  /** The next chunk's size: enough for all waiting calls, and for up to half of `#paceMs` at the current rate. */
  #nextChunkSize(nowMs: number): number {
    const elapsedMs = Math.max(1, nowMs - this.#sinceMs)
    const soon = Math.ceil((this.#requested * this.#paceMs) / 2 / elapsedMs)
    const needed = Math.max(1, this.#waiting + this.#owed)
    const ahead = this.#isExact ? 0 : Math.floor(this.#streak * aheadShare)
    return Math.max(needed, Math.min(2 * this.#requested, soon, needed + ahead))
  }

  /** Returns false if another instance wrote first. The ledger then holds that instance's record. */
  async #write(record: TokenRecord): Promise<boolean> {
    const { store, world, leases } = this.#parts
    const key = this.#key
    const compare = [writtenAt(key, this.#ledger.modRevision)]
    const lease = await leases.leaseFor(this.#recordMs, 1)
    try {
      const { succeeded, revision, replies } = await store.txn(
        { compare, then: [putJson(key, record, lease)], else: [{ op: 'range', key }] },
        { timeoutMs: maxAnswerMs },
      )
      this.#isDown = false
      if (succeeded) this.#ledger.wrote(record, revision, world.clock.monotonicMs())
      else if (replies[0]?.op === 'range')
        this.#ledger.see(replies[0].kvs[0], world.clock.monotonicMs(), this.#fallback && world.clock.wallMs())
      return succeeded
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      leases.forget()
      return false
    }
  }
}
