import { detached } from '../../../core/base/async-context.ts'
import { backoffMs } from '../../../core/base/backoff.ts'
import { putJson, writtenAt } from '../../../core/block/key-operations.ts'
import type { PlainKeys } from '../../../core/contracts/plain-keys.ts'
import type { Store, TxnReply } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { EntryLeases } from '../../../core/leases/entry-leases.ts'
import type { Charge, Charged } from '../rate-limit.ts'
import { type TokenBounds, TokenLedger, type TokenRecord } from './token-ledger.ts'

interface CostParts {
  readonly store: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly leases: EntryLeases
}

interface CostRules extends TokenBounds {
  readonly recordMs: number
  readonly trustsWallClock: boolean
}

const call = { timeoutMs: 2_000 }
const raceBackoff = { minMs: 2, maxMs: 200 }

// Charges costs, such as a model's tokens, to the bucket of a shared limit. Costs vary too much to be prefetched, so
// the store decides each one. The charges that arrive during one write are batched into the next. The `TokenLedger`
// is this instance's copy of the bucket's record.
export class SharedCosts {
  readonly #parts: CostParts
  readonly #key: string
  readonly #rules: CostRules
  readonly #ledger: TokenLedger
  readonly #pending: (Charge & { readonly answer: PromiseWithResolvers<Charged> })[] = []

  constructor(parts: CostParts, key: string, rules: CostRules) {
    this.#parts = parts
    this.#key = key
    this.#rules = rules
    this.#ledger = new TokenLedger(rules, parts.world.clock.monotonicMs())
  }

  /** Rejects if the store fails. The charge may then have been applied. */
  charge(charge: Charge): Promise<Charged> {
    const { plainKeys } = this.#parts.store
    if (plainKeys !== undefined) return this.#chargeServer(plainKeys, charge)
    const answer = Promise.withResolvers<Charged>()
    this.#pending.push({ ...charge, answer })
    if (this.#pending.length === 1) void detached(() => this.#flush())
    return answer.promise
  }

  /** Charges a store that keeps the bucket itself, such as Redis, in one round trip. */
  async #chargeServer(keys: PlainKeys, { cost, isCorrection }: Charge): Promise<Charged> {
    const { calls, everyMs } = this.#rules
    const mode = isCorrection ? 'force' : 'all'
    const request = { calls, everyMs, wanted: cost, unused: 0, state: 0, mode } as const
    const { taken, left } = await keys.take(this.#key, request, call)
    return this.#answer(left, taken === cost ? undefined : cost)
  }

  async #flush(): Promise<void> {
    const { world } = this.#parts
    for (let races = 0; this.#pending.length > 0;) {
      if (races > 1) await pause(world, backoffMs(world.random, raceBackoff, races - 2), undefined, true)
      try {
        const answers = await this.#apply()
        races = answers.length === 0 ? races + 1 : 0
        for (const [i, { answer }] of this.#pending.splice(0, answers.length).entries())
          answer.resolve(answers[i] as Charged)
      } catch (error) {
        for (const { answer } of this.#pending.splice(0)) answer.reject(error)
      }
    }
  }

  /** Writes the pending charges and returns their results, or an empty list if another instance wrote first. */
  async #apply(): Promise<Charged[]> {
    const { clock } = this.#parts.world
    const { calls, trustsWallClock } = this.#rules
    const nowMs = clock.monotonicMs()
    const before = this.#ledger.tokens(nowMs)
    let tokens = before
    const answers = this.#pending.map(({ cost, isCorrection }) => {
      if (!isCorrection && cost > tokens + 1e-6) return this.#answer(tokens, cost)
      tokens = Math.max(-calls, Math.min(calls, tokens - cost))
      return this.#answer(tokens)
    })
    const record = tokens === before ? undefined : this.#ledger.withTokens(tokens, nowMs, clock.wallMs())
    const { succeeded, revision, replies } = await this.#write(record)
    if (succeeded && record !== undefined) this.#ledger.wrote(record, revision, clock.monotonicMs())
    if (replies[0]?.op === 'range')
      this.#ledger.see(replies[0].kvs[0], clock.monotonicMs(), trustsWallClock ? clock.wallMs() : undefined)
    return succeeded ? answers : []
  }

  /**
   * Writes the record if the bucket is unchanged. Without one it only checks that, since tokens may have been returned.
   */
  #write(record: TokenRecord | undefined): Promise<TxnReply> {
    const { store, leases } = this.#parts
    const key = this.#key
    const compare = [writtenAt(key, this.#ledger.modRevision)]
    const check = { compare, else: [{ op: 'range', key } as const] }
    if (record === undefined) return store.txn(check, call)
    return leases.write(this.#rules.recordMs, 1, (lease) =>
      store.txn({ ...check, then: [putJson(key, record, lease)] }, call),
    )
  }

  #answer(tokens: number, refusedCost?: number): Charged {
    const { calls, everyMs } = this.#rules
    const waitMs = refusedCost === undefined ? 0 : Math.max(1, ((refusedCost - tokens) * everyMs) / calls)
    return { waitMs, left: Math.floor(tokens + 1e-6) }
  }
}
