import { jsonBytes } from '../../base/json-bytes.ts'
import { isAlthingError } from '../../contracts/errors.ts'
import type { Store } from '../../contracts/store.ts'
import { settledWithin } from '../../contracts/waiting.ts'
import type { World } from '../../contracts/world.ts'
import type { EntryLeases } from '../../coordination/leases/entry-leases.ts'
import { TokenBucket } from '../../base/token-bucket.ts'
import type { RateLimit } from '../rate-limit.ts'
import { type TokenBounds, TokenLedger, type TokenRecord } from './token-ledger.ts'

export interface SharedLimitParts {
  readonly store: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly leases: EntryLeases
}

export interface SharedLimitRules extends TokenBounds {
  /** Of `calls`, while the store does not answer. */
  readonly aloneShare: number
}

/** A chunk is good for this share of `every`: that much more than the limit may pass. */
export const chunkLifeShare = 0.2
const chunkLifeMsMax = 2_000
const answerMsMax = 500
const awayMs = 1_000
const attemptsMax = 4
/** Bounds how long an instance leaves the tokens to others, in halves of a chunk's life. */
const crowdMax = 20
/** Records of limits that nobody uses leave the store after a while; by then the bucket is full. */
const recordMsMin = 20_000

/**
 * A rate limit that all instances share. This one takes a chunk of tokens from the store, as large as its own recent use asks for, and spends it without asking. What it
 * has not spent soon lapses, so that no number of instances can pass more than the limit lets in during a chunk's life.
 */
export class SharedLimit implements RateLimit {
  readonly #parts: SharedLimitParts
  readonly #key: string
  readonly #recordMs: number
  readonly #lifeMs: number
  readonly #ledger: TokenLedger
  readonly #alone: TokenBucket | undefined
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

  constructor(parts: SharedLimitParts, key: string, rules: SharedLimitRules) {
    const { calls, everyMs, aloneShare } = rules
    const nowMs = parts.world.clock.monotonicMs()
    this.#parts = parts
    this.#key = key
    this.#recordMs = Math.max(recordMsMin, 2 * everyMs)
    this.#lifeMs = Math.min(chunkLifeMsMax, everyMs * chunkLifeShare)
    this.#ledger = new TokenLedger(rules, nowMs)
    this.#sinceMs = nowMs
    const callsAlone = calls * aloneShare
    if (callsAlone > 0)
      this.#alone = new TokenBucket({ tokensMax: Math.max(1, callsAlone), tokensPerMs: callsAlone / everyMs })
  }

  take(nowMs: number, calls = 1): number {
    this.#asked += calls
    if (this.#left >= calls && nowMs < this.#leftUntilMs) {
      this.#left -= calls
      return 0
    }
    if (this.#isAway && this.#alone !== undefined) {
      void this.ask(nowMs)
      return this.#alone.take(nowMs, calls)
    }
    return Math.max(1, this.#pausedUntilMs - nowMs)
  }

  /** As far as this instance knows. */
  left(nowMs: number): number {
    return this.#ledger.left(nowMs) + (nowMs < this.#leftUntilMs ? this.#left : 0)
  }

  /** Asks the store for more. `undefined`: not now, {@link take} says when. Resolves in any case, within half a second. */
  ask(nowMs: number): Promise<void> | undefined {
    if (this.#asking === undefined && nowMs < this.#pausedUntilMs) return undefined
    this.#waiting += 1
    this.#asking ??= this.#askInTime().finally(() => {
      this.#asking = undefined
      this.#waiting = 0
    })
    return this.#asking
  }

  async #askInTime(): Promise<void> {
    let isAnswered = false
    const asking = this.#ask().then(
      () => {
        isAnswered = true
      },
      () => {},
    )
    await settledWithin(this.#parts.world, asking, answerMsMax)
    if (isAnswered) return
    const { clock, random } = this.#parts.world
    this.#isAway = true
    this.#pausedUntilMs = clock.monotonicMs() + awayMs * (0.5 + random.float())
  }

  /** Rejects when the store does not answer. */
  async #ask(): Promise<void> {
    const { clock } = this.#parts.world
    // Those who call in the same turn are counted.
    await Promise.resolve()
    for (let attempt = 1; attempt <= attemptsMax; attempt++) {
      const nowMs = clock.monotonicMs()
      const wanted = this.#wanted(nowMs)
      const chunk = this.#ledger.take(wanted, nowMs)
      if (chunk === undefined) break
      if (!(await this.#write(chunk.record))) continue
      this.#left = chunk.taken
      this.#leftUntilMs = nowMs + this.#lifeMs
      // A store whose chunks arrive lapsed is of no more use than a silent one.
      this.#isAway = clock.monotonicMs() >= this.#leftUntilMs
      this.#asked = 0
      this.#sinceMs = nowMs
      if (chunk.taken < wanted) this.#rest()
      return
    }
    this.#rest()
  }

  /** Where there is too little for all, who has got something leaves the next to others. The more write, the less often each asks. */
  #rest(): void {
    const { clock, random } = this.#parts.world
    const nowMs = clock.monotonicMs()
    const crowd = Math.min(crowdMax, Math.max(1, this.#ledger.writesPerMs * this.#lifeMs))
    const restMs = (this.#lifeMs / 2) * crowd * (0.5 + random.float())
    this.#pausedUntilMs = nowMs + Math.max(this.#ledger.waitMs(nowMs), restMs)
  }

  /** Enough for half of a chunk's life at the present rate, and for all who wait. */
  #wanted(nowMs: number): number {
    const elapsedMs = Math.max(1, nowMs - this.#sinceMs)
    const soon = Math.ceil((this.#asked * this.#lifeMs) / 2 / elapsedMs)
    return Math.max(this.#waiting, Math.min(2 * this.#asked, soon))
  }

  /** False when another was faster: the ledger knows now what it has left. */
  async #write(record: TokenRecord): Promise<boolean> {
    const { store, world, leases } = this.#parts
    const key = this.#key
    const compare = [{ target: 'modRevision', key, op: '=', value: this.#ledger.modRevision }] as const
    const lease = await leases.leaseFor(this.#recordMs, 1)
    try {
      const { succeeded, revision, replies } = await store.txn(
        {
          compare,
          then: [{ op: 'put', key, value: jsonBytes(record), lease }],
          else: [{ op: 'range', key }],
        },
        { timeoutMs: answerMsMax },
      )
      this.#isAway = false
      if (succeeded) this.#ledger.wrote(record, revision, world.clock.monotonicMs())
      else if (replies[0]?.op === 'range') this.#ledger.see(replies[0].kvs[0], world.clock.monotonicMs())
      return succeeded
    } catch (error) {
      if (!isAlthingError(error, 'lease-not-found')) throw error
      leases.forget()
      return false
    }
  }
}
