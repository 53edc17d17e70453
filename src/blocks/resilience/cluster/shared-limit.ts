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
  /** For the log. */
  readonly name: string
  readonly leases: EntryLeases
  /** With it, the processes divide the limit among them while the store is away, and `aloneShare` bounds only borrowing. */
  readonly census?: LimitCensus | undefined
}

export interface SharedLimitRules extends TokenBounds {
  /** Of `calls`, without an answer from the store. With 0, the limit trusts no wall clock either. */
  readonly aloneShare: number
  readonly failOpen?: boolean
}

/** A chunk is good for this share of `every`: that much more than the limit may pass. */
export const chunkLifeShare = 0.2
const maxPaceMs = 2_000
/** Of the calls in a row so far, this share is fetched ahead. So no more than that can go unused. */
const aheadShare = 0.1
const maxAnswerMs = 500
const awayMs = 1_000
const maxAttempts = 4
const maxAttemptsInPlenty = 12
/** Bounds how long an instance leaves the tokens to others, in halves of its pace. */
const maxCrowd = 20
/** Records of limits that nobody uses leave the store after a while; by then the bucket is full. */
const minRecordMs = 20_000

/**
 * A rate limit that all instances share. This one takes a chunk of tokens from the store, as large as its own recent use asks for, and spends it without asking. What it
 * has not spent soon lapses, so that no number of instances can pass more than the limit lets in during a chunk's life.
 */
export class SharedLimit implements RateLimit {
  readonly #parts: SharedLimitParts
  readonly #key: string
  readonly #recordMs: number
  readonly #lifeMs: number
  /** A busy instance asks twice in this time. */
  readonly #paceMs: number
  readonly #calls: number
  readonly #everyMs: number
  /** A low limit takes each call from the store: a token that one instance holds would be missed at another. */
  readonly #isExact: boolean
  readonly #maxOwed: number
  /** Calls that {@link borrow} or an outage has let through, and the store has not counted yet. */
  #owed = 0
  /** Calls since a chunk last lapsed with tokens left. */
  #streak = 0
  readonly #ledger: TokenLedger
  readonly #alone: TokenBucket | undefined
  /** As `#alone` would be without the calls that the store has not counted. */
  #counted: TokenBucket | undefined
  /** The shared bucket, from the store's answer to the last charge. */
  #afterCharge: TokenBucket | undefined
  readonly #share: { tokensMax: number; tokensPerMs: number }
  readonly #failsOpen: boolean
  #left = 0
  #leftUntilMs = 0
  /** Calls that have asked since the last chunk, and when that was. */
  #asked = 0
  #sinceMs: number
  #waiting = 0
  #asking: Promise<void> | undefined
  /** The store is not asked before. */
  #pausedUntilMs = 0
  #isAway = false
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
    this.#isExact = calls <= 1_000 && (calls * 1_000) / everyMs <= 10
    this.#maxOwed = Math.ceil(calls * aloneShare)
    this.#ledger = new TokenLedger(rules, nowMs)
    this.#sinceMs = nowMs
    const callsAlone = calls * aloneShare
    this.#share = { tokensMax: Math.max(1, callsAlone), tokensPerMs: callsAlone / everyMs }
    if (callsAlone > 0) this.#alone = new TokenBucket(this.#share)
  }

  take(nowMs: number, calls = 1): number {
    this.#asked += calls
    if (this.#left >= calls && nowMs < this.#leftUntilMs) {
      this.#left -= calls
      this.#streak += calls
      return 0
    }
    if (nowMs < this.#pausedUntilMs) this.#streak += calls
    if (this.#isAway && this.#failsOpen) {
      if (nowMs >= this.#pausedUntilMs) void this.#fetch()
      return 0
    }
    if (this.#isAway && this.#alone !== undefined) {
      void this.ask(nowMs)
      return this.#alone.take(nowMs, calls)
    }
    return Math.max(1, this.#pausedUntilMs - nowMs)
  }

  /** Lets a call through ahead of the store's answer, if there was room at the last look. */
  borrow(nowMs: number): boolean {
    if (this.#isAway || nowMs < this.#pausedUntilMs || this.#ledger.modRevision === 0) return false
    if (this.#owed >= Math.min(this.#maxOwed, this.#ledger.left(nowMs) + this.#left - this.#waiting))
      return false
    this.#owed += 1
    this.#streak += 1
    void this.#fetch()
    return true
  }

  /** As far as this instance knows. */
  left(nowMs: number): number {
    return Math.max(0, this.#ledger.left(nowMs)) + (nowMs < this.#leftUntilMs ? this.#left : 0)
  }

  /** Asks the store for more. `undefined`: not now, {@link take} says when. Resolves in any case, within half a second. */
  ask(nowMs: number): Promise<void> | undefined {
    if (this.#asking === undefined && nowMs < this.#pausedUntilMs) return undefined
    this.#waiting += 1
    return this.#fetch()
  }

  async charge(charge: Charge): Promise<Charged> {
    const isResting = this.#isAway && this.#parts.world.clock.monotonicMs() < this.#pausedUntilMs
    if (isResting && !charge.isCorrection) return this.#chargeAlone(charge)
    this.#costs ??= new SharedCosts(this.#parts, this.#key, {
      calls: this.#calls,
      everyMs: this.#everyMs,
      recordMs: this.#recordMs,
      trustsWallClock: this.#alone !== undefined,
    })
    const { clock } = this.#parts.world
    let uncounted = this.#takeUncounted()
    try {
      if (uncounted > 0) await this.#costs.charge({ cost: uncounted, isCorrection: true })
      uncounted = 0
      const charged = await this.#costs.charge(charge)
      const bounds = { tokensMax: this.#calls, tokensPerMs: this.#calls / this.#everyMs }
      this.#afterCharge = new TokenBucket(bounds, charged.left, clock.monotonicMs())
      this.#isAway = false
      return charged
    } catch (error) {
      this.#counted?.add(uncounted)
      this.#goAlone(error)
      // A refund belongs to the shared bucket.
      return this.#chargeAlone({ ...charge, cost: Math.max(0, charge.cost) })
    }
  }

  #chargeAlone(charge: Charge): Charged {
    const correct = (cost: number): void => void this.#chargeAlone({ cost, isCorrection: true })
    if (this.#failsOpen || this.#alone === undefined)
      return { waitMs: this.#failsOpen ? 0 : awayMs, left: 0, correct }
    const { waitMs, left } = chargeBucket(
      this.#alone,
      Math.ceil(this.#share.tokensMax),
      charge,
      this.#parts.world.clock.monotonicMs(),
    )
    return { waitMs: Math.min(waitMs, awayMs), left, correct }
  }

  #fetch(): Promise<void> {
    const { plainKeys } = this.#parts.store
    this.#asking ??= detached(() => (plainKeys ? this.#askServer(plainKeys) : this.#askInTime())).finally(
      () => {
        this.#asking = undefined
        this.#waiting = 0
        if (this.#owed > 0 && this.#parts.world.clock.monotonicMs() >= this.#pausedUntilMs) void this.#fetch()
      },
    )
    return this.#asking
  }

  async #askInTime(): Promise<void> {
    let isAnswered = false
    let failure: unknown
    const asking = this.#ask().then(
      () => {
        isAnswered = true
      },
      (error: unknown) => {
        failure = error
      },
    )
    await settledWithin(this.#parts.world, asking, maxAnswerMs)
    if (!isAnswered)
      this.#goAlone(
        failure ?? new AlthingError('timeout', `the store gave no answer within ${maxAnswerMs} ms`),
      )
  }

  /** One round trip, and no race to lose. */
  async #askServer(keys: PlainKeys): Promise<void> {
    const { clock } = this.#parts.world
    // Those who call in the same turn are counted.
    await Promise.resolve()
    const unused = this.#dropChunk()
    const nowMs = clock.monotonicMs()
    const wanted = this.#wanted(nowMs)
    const request = {
      calls: this.#calls,
      everyMs: this.#everyMs,
      wanted,
      unused,
      state: this.#ledger.modRevision,
    }
    try {
      const { taken, left, state } = await keys.take(this.#key, request, { timeoutMs: maxAnswerMs })
      this.#ledger.told(left, state, clock.monotonicMs())
      this.#received(taken, wanted, nowMs)
    } catch (error) {
      this.#goAlone(error)
    }
  }

  #goAlone(error: unknown): void {
    const { world, name } = this.#parts
    const { clock, random } = world
    const effect = this.#failsOpen
      ? 'admits all calls (failOpen)'
      : "admits only this process's fallback share of calls (aloneShare)"
    reportFailure(world, `a shared rate limit cannot use the store, and ${effect}`, error, { limit: name })
    this.#divide()
    this.#isAway = true
    this.#pausedUntilMs = clock.monotonicMs() + awayMs * (0.5 + random.float())
  }

  /** Sizes this process's share for an outage that begins. A caller who has used up the limit gains nothing by it. */
  #divide(): void {
    const { census, name, world } = this.#parts
    if (this.#alone === undefined || this.#isAway) return
    const nowMs = world.clock.monotonicMs()
    if (census !== undefined) {
      const calls = this.#calls / census.processesOf(name)
      Object.assign(this.#share, { tokensMax: Math.ceil(calls), tokensPerMs: calls / this.#everyMs })
    }
    const known = Math.min(this.#ledger.left(nowMs) - this.#owed, this.#afterCharge?.left(nowMs) ?? Infinity)
    const excess = Math.max(0, this.#alone.left(nowMs) - Math.max(0, known))
    const counted = this.#counted?.left(nowMs) ?? this.#alone.left(nowMs)
    this.#counted = new TokenBucket(this.#share, counted - excess, nowMs)
    this.#alone.add(-excess)
  }

  /** The calls of an outage that the refill has not made up for. The caller must charge them to the store. */
  #takeUncounted(): number {
    if (this.#alone === undefined || this.#counted === undefined) return 0
    const nowMs = this.#parts.world.clock.monotonicMs()
    const calls = Math.max(0, this.#counted.left(nowMs) - this.#alone.left(nowMs))
    this.#counted.add(-calls)
    return calls
  }

  /** Rejects when the store does not answer. */
  async #ask(): Promise<void> {
    const { clock } = this.#parts.world
    // Those who call in the same turn are counted.
    await Promise.resolve()
    this.#ledger.giveBack(this.#dropChunk())
    const endMs = clock.monotonicMs() + maxAnswerMs / 2
    for (let attempt = 1; ; attempt++) {
      const nowMs = clock.monotonicMs()
      // Losing a race is no reason to refuse calls while there is plenty for all.
      const isPlenty = nowMs < endMs && this.#ledger.left(nowMs) >= this.#calls / 2
      if (attempt > (isPlenty ? maxAttemptsInPlenty : maxAttempts)) break
      const wanted = this.#wanted(nowMs)
      const chunk = this.#ledger.take(wanted, nowMs, clock.wallMs())
      if (chunk === undefined) break
      if (await this.#write(chunk.record)) return this.#received(chunk.taken, wanted, nowMs)
    }
    this.#rest()
  }

  /** Returns its unused tokens. */
  #dropChunk(): number {
    const unused = this.#left
    if (unused > 0) this.#streak = 0
    this.#left = 0
    return unused
  }

  #received(taken: number, wanted: number, askedAtMs: number): void {
    const { clock } = this.#parts.world
    this.#owed += this.#takeUncounted()
    const repaid = Math.min(this.#owed, taken)
    this.#owed -= repaid
    this.#left = taken - repaid
    this.#leftUntilMs = askedAtMs + this.#lifeMs
    // A store whose chunks arrive lapsed is of no more use than a silent one.
    if (clock.monotonicMs() >= this.#leftUntilMs) this.#divide()
    this.#isAway = clock.monotonicMs() >= this.#leftUntilMs
    this.#asked = 0
    this.#sinceMs = askedAtMs
    if (taken < wanted) this.#rest()
  }

  /** Where there is too little for all, who has got something leaves the next to others. The more write, the less often each asks. */
  #rest(): void {
    const { clock, random } = this.#parts.world
    const nowMs = clock.monotonicMs()
    // A burst of small chunks looks like a crowd, so the estimate grows in steps.
    this.#crowd = Math.min(maxCrowd, 4 * this.#crowd, Math.max(1, this.#ledger.writesPerMs * this.#paceMs))
    const restMs = this.#isExact ? 0 : (this.#paceMs / 2) * this.#crowd * (0.5 + random.float())
    this.#pausedUntilMs = nowMs + Math.max(this.#ledger.waitMs(nowMs), restMs)
  }

  /** Enough for half of its pace at the present rate, and for all who wait. */
  #wanted(nowMs: number): number {
    const elapsedMs = Math.max(1, nowMs - this.#sinceMs)
    const soon = Math.ceil((this.#asked * this.#paceMs) / 2 / elapsedMs)
    const needed = Math.max(1, this.#waiting + this.#owed)
    const ahead = this.#isExact ? 0 : Math.floor(this.#streak * aheadShare)
    return Math.max(needed, Math.min(2 * this.#asked, soon, needed + ahead))
  }

  /** False when another was faster: the ledger knows now what it has left. */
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
      this.#isAway = false
      if (succeeded) this.#ledger.wrote(record, revision, world.clock.monotonicMs())
      else if (replies[0]?.op === 'range')
        this.#ledger.see(replies[0].kvs[0], world.clock.monotonicMs(), this.#alone && world.clock.wallMs())
      return succeeded
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      leases.forget()
      return false
    }
  }
}
