import { listenForAbort } from '../../../core/base/listen-for-abort.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { httpFailureOf, isClientResponse } from '../../../core/retries/http-failure.ts'
import { judgeFailure } from '../../../core/retries/judge-failure.ts'
import type { BudgetRates, LimitDisputes } from '../cluster/limit-disputes.ts'
import type { ManagedLimit } from '../managed-limit.ts'
import type { CreateSharedLimit } from '../rate-limit.ts'
import { type Amounts, least } from './amounts.ts'
import { BudgetLink, type Call, type LinkParts } from './budget-link.ts'
import { type BudgetCall, type BudgetCallOptions, type CheckedRules, maxAmount } from './budget-options.ts'
import type { Bounds } from './budget-record.ts'
import { type BudgetReport, UsageWindow } from './budget-usage.ts'
import { CallWait } from './call-wait.ts'
import type { Waiter } from './fair-queue.ts'
import { KeyQuotas } from './key-quotas.ts'
import { TokenEstimates } from './token-estimates.ts'

export interface BudgetParts extends Omit<LinkParts, 'bounds'> {
  /** The tokens and the period, with the operators' changes. */
  readonly limit: ManagedLimit
  readonly disputes: LimitDisputes
  readonly share: CreateSharedLimit
  /** The reports of all processes that have this budget. */
  readonly reports: () => Promise<readonly BudgetReport[]>
}

/** How long all calls pause after a 429 that names no delay. */
const defaultPauseMs = 1_000
/** A handler that gets its slot back later than this has lost its tokens, since the bucket has refilled meanwhile. */
const maxSlotWaitMs = 1_000

// One process's side of a budget, shared by its `Budget` handles. For each call it reserves the key's quota, waits
// for a turn, runs the work, and settles the actual cost. `Amounts` are pairs of tokens and requests.
export class SharedBudget {
  readonly parts: BudgetParts
  readonly rules: CheckedRules
  readonly link: BudgetLink
  readonly estimates = new TokenEstimates()
  readonly #window = new UsageWindow()
  readonly #stated: BudgetRates
  /** The request and per-key rates in force: the slowest that any running process states. */
  #rates: BudgetRates = {}
  #quotas: KeyQuotas | undefined

  constructor(parts: BudgetParts, rules: CheckedRules) {
    this.parts = parts
    this.rules = rules
    this.link = new BudgetLink({ ...parts, bounds: () => this.#bounds })
    const { requests, everyMs, quota } = rules
    this.#stated = {
      requests: requests === undefined ? undefined : { calls: requests, everyMs },
      perKey: quota && { calls: quota.tokens, everyMs: quota.everyMs },
    }
    this.refresh()
  }

  /** Applies a change by an operator or another process. `exceeded: 'fail'` comes only from this process's rules. */
  refresh(): void {
    const { world, name, share, disputes } = this.parts
    const before = this.#rates.perKey
    this.#rates = disputes.ratesOf(name, this.#stated)
    const { perKey } = this.#rates
    const fails = this.rules.quota?.fails === true
    if (JSON.stringify(perKey) !== JSON.stringify(before))
      this.#quotas =
        perKey && new KeyQuotas(world, name, { tokens: perKey.calls, everyMs: perKey.everyMs, fails }, share)
    this.link.refresh()
  }

  get report(): BudgetReport {
    const { name, world } = this.parts
    const { sizes, everyMs } = this.#bounds
    const limit = { tokens: sizes[0], requests: this.#rates.requests && Math.floor(sizes[1]), everyMs }
    const usage = this.#window.read(this.link.waiters, world.clock.monotonicMs(), everyMs)
    return { id: this.link.id, stated: this.#stated, name, limit, ...usage }
  }

  async run<Result>(
    options: BudgetCallOptions,
    work: (call: BudgetCall) => Result,
  ): Promise<Awaited<Result>> {
    const { clock } = this.parts.world
    const wait = new CallWait(options, this.parts.closing)
    const { key = wait.work?.key ?? '', priority = wait.work?.priority ?? 0 } = options
    const { sizes } = this.#bounds
    // Cap the estimate at the budget's size, or it could never be reserved. The excess is charged after the call.
    const cost = least([options.tokens, 1], sizes)
    const sinceMs = wait.work?.sinceMs ?? clock.wallMs()
    const waiter = { key, priority, sinceMs, cost, weight: weightOf(cost, sizes) }
    let settleQuota: ((tokens: number) => Promise<unknown>) | undefined
    try {
      if (key !== '' && this.#quotas) settleQuota = await this.#quotas.reserve(key, options.tokens, wait)
      await this.#take(waiter, wait)
    } catch (error) {
      void settleQuota?.(0)
      throw error
    } finally {
      wait.close()
    }
    const addUsage = this.#window.begin(key, cost[0], clock.monotonicMs(), this.#bounds.everyMs)
    let used: number | undefined
    let quotaTokens = options.tokens
    const onFailure = (failure: unknown): void => {
      const { isThrottled, retryAfterMs = defaultPauseMs } = judgeFailure(failure)
      if (isThrottled) this.#throttle(retryAfterMs)
      if (isThrottled) used ??= 0
      // A provider's failure must not use up a customer's quota. An aborted call still pays its estimate.
      if (options.signal?.aborted !== true && options.during?.signal.aborted !== true) quotaTokens = 0
    }
    try {
      const result = await work({ used: (tokens) => void (used = wholeNumber('tokens', tokens, 0, 1e12)) })
      if (isClientResponse(result) && httpFailureOf(result) !== undefined) onFailure(result)
      return result
    } catch (error) {
      onFailure(error)
      throw error
    } finally {
      const tokens = used ?? options.tokens
      addUsage(tokens - cost[0])
      this.link.correct(waiter, [tokens - cost[0], 0], weightOf([tokens, 1], sizes) - waiter.weight)
      // Await this, so that the quota is settled before the caller stores the result.
      if (settleQuota !== undefined) await settleQuota(used ?? quotaTokens)
    }
  }

  get #bounds(): Bounds {
    const { calls, everyMs } = this.parts.limit.current
    const { requests = { calls: maxAmount, everyMs: this.rules.everyMs } } = this.#rates
    return { sizes: [calls, Math.max(1, (requests.calls * everyMs) / requests.everyMs)], everyMs }
  }

  #throttle(forMs: number): void {
    this.#window.throttled(this.parts.world.clock.monotonicMs(), this.#bounds.everyMs)
    this.link.throttle(forMs)
  }

  /** Waits for the call's turn, and then for the handler's slot. If the slot comes too late, it queues again. */
  async #take(waiter: Waiter, wait: CallWait): Promise<void> {
    const { clock } = this.parts.world
    await this.#waitForTurn(waiter, wait, () => wait.begin())
    const grantedMs = clock.monotonicMs()
    const resumed = wait.resume()
    if (resumed === undefined) return
    await resumed
    if (!wait.signal.aborted && clock.monotonicMs() - grantedMs <= maxSlotWaitMs) return
    // Refund the lost turn. The call has already used its share of the fair queue, so it requeues with no weight.
    this.link.correct(waiter, [-waiter.cost[0], -1], 0)
    await this.#waitForTurn({ ...waiter, weight: 0 }, wait, () => {})
  }

  async #waitForTurn(waiter: Waiter, wait: CallWait, waitsLong: () => void): Promise<void> {
    wait.throwIfStopped()
    let unlisten: (() => void) | undefined
    const isGranted = await new Promise<boolean>((resolve, fail) => {
      const call: Call = { ...waiter, grant: () => resolve(true), fail, waitsLong }
      this.link.add(call)
      if (!this.link.waiters.has(call)) return
      unlisten = listenForAbort(wait.signal, () => this.link.remove(call) && resolve(false))
    }).finally(() => unlisten?.())
    if (!isGranted) wait.throwIfStopped()
  }
}

/** A call's fraction of the budget: of the tokens or of the requests, whichever is larger. */
function weightOf(cost: Amounts, sizes: Amounts): number {
  return Math.max(cost[0] / sizes[0], cost[1] / sizes[1])
}
