import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { httpFailureOf, isClientResponse } from '../../../core/retries/http-failure.ts'
import { judgeFailure } from '../../../core/retries/judge-failure.ts'
import type { BudgetRates, LimitDisputes } from '../cluster/limit-disputes.ts'
import type { LocalWaiter } from '../cluster/policy-report.ts'
import type { ManagedLimit } from '../managed-limit.ts'
import { maxLimitKeys } from '../rate-limit.ts'
import { type Amounts, least } from './amounts.ts'
import { BudgetLink, type LinkParts } from './budget-link.ts'
import { type BudgetCall, type CheckedQuota, type CheckedRules, maxAmount } from './budget-options.ts'
import type { Bounds } from './budget-record.ts'
import { type BudgetReport, type BudgetUsage, UsageWindow } from './budget-usage.ts'
import { CallAdmission, type Estimate } from './call-admission.ts'
import { type CallOptions, CallWait } from './call-wait.ts'
import { KeyHistory } from './key-history.ts'
import { KeyQuota } from './key-quota.ts'

export interface BudgetParts extends Omit<LinkParts, 'bounds'> {
  /** The tokens and the period, with the operators' changes. */
  readonly limit: ManagedLimit
  readonly disputes: LimitDisputes
  /** The other rates that operators have changed. */
  readonly orders: () => BudgetRates
  /** The reports of all processes that have this budget. */
  readonly reports: () => Promise<readonly BudgetReport[]>
}

interface KeyState {
  readonly history: KeyHistory
  quota?: KeyQuota | undefined
}

const keysForgottenAtOnce = 200
/** How long all calls pause after a 429 that names no delay. */
const defaultPauseMs = 1_000

// One process's side of a budget, shared by its `Budget` handles. For each call it waits for a turn, runs the work,
// and settles the actual cost. `Amounts` are pairs of tokens and requests.
export class SharedBudget {
  readonly parts: BudgetParts
  readonly rules: CheckedRules
  readonly link: BudgetLink
  readonly #window = new UsageWindow()
  readonly #stated: BudgetRates
  /** In the order of their last use. A key that is forgotten during its calls still finishes them. */
  readonly #keys = new Map<string, KeyState>()
  readonly #midway = new WeakSet<object>()
  readonly #waits = new Set<CallWait>()
  /** The request and per-key rates in force: an operator's, or else the slowest that any running process states. */
  #rates: BudgetRates = {}
  #quota: CheckedQuota | undefined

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
    const { name, disputes, orders } = this.parts
    const before = this.#rates.perKey
    this.#rates = { ...disputes.ratesOf(name, this.#stated), ...orders() }
    const { perKey } = this.#rates
    if (JSON.stringify(perKey) !== JSON.stringify(before)) {
      const fails = this.rules.quota?.fails === true
      this.#quota = perKey && { tokens: perKey.calls, everyMs: perKey.everyMs, fails }
      this.reset(undefined)
    }
    this.link.refresh()
  }

  /** Lets the waiters of one key, or of all, look at their quota again. */
  reset(key: string | undefined): void {
    for (const state of key === undefined ? this.#keys.values() : [this.#keys.get(key)]) {
      state?.history.forgetWaiters()
      if (state?.quota?.isIdle === false) state.quota.wake()
    }
  }

  get waiters(): LocalWaiter[] {
    return Array.from(this.#waits, ({ key, work }) => ({ key, work: work?.place }))
  }

  get report(): BudgetReport {
    const { name, world } = this.parts
    const limit = this.#limit
    const ofQuotas = this.#keys
      .entries()
      .flatMap(([key, { quota }]) => Array.from({ length: quota?.waiting ?? 0 }, () => key))
    const waitingKeys = [...ofQuotas, ...Array.from(this.link.waiters, ({ key }) => key)]
    const usage = this.#window.read(waitingKeys, world.clock.monotonicMs(), limit.everyMs)
    return { id: this.link.id, stated: this.#stated, name, limit, ...usage }
  }

  /** `estimateBy` and `work` get the history of the call's key. */
  async run<Result>(
    options: CallOptions,
    estimateBy: (history: KeyHistory) => Estimate,
    work: (call: BudgetCall, history: KeyHistory) => Result,
  ): Promise<Awaited<Result>> {
    const { clock } = this.parts.world
    const wait = new CallWait(options, { ...this.parts, midway: this.#midway })
    const { key, priority } = wait
    const { history, quota } = this.#stateOf(key)
    const estimate = estimateBy(history)
    const { sizes } = this.#bounds
    // Cap the estimate at the budget's size, or it could never be reserved. The excess is charged after the call.
    const cost = least([estimate.tokens, 1], sizes)
    const sinceMs = wait.work?.sinceMs ?? clock.wallMs()
    // The end of a serverless call would make begun work repeat its earlier calls. So it goes first, and is charged later.
    const weight = wait.isMidway && this.parts.world.isServerless === true ? 0 : weightOf(cost, sizes)
    const waiter = { key, priority, sinceMs, cost, weight }
    const parts = { ...this.parts, link: this.link, limit: this.#limit, history, quota }
    this.#waits.add(wait)
    try {
      await new CallAdmission(parts, wait, waiter, estimate).run()
    } finally {
      this.#waits.delete(wait)
      wait.close()
    }
    if (options.during !== undefined) this.#midway.add(options.during)
    const addUsage = this.#window.begin(key, cost[0], clock.monotonicMs(), this.#bounds.everyMs)
    let used: number | undefined
    let hasFailed = false
    const onFailure = (failure: unknown): void => {
      const { isThrottled, retryAfterMs = defaultPauseMs } = judgeFailure(failure)
      if (isThrottled) this.#throttle(retryAfterMs)
      if (isThrottled) used ??= 0
      hasFailed = true
    }
    try {
      const call = { used: (tokens: number) => void (used = wholeNumber('tokens', tokens, 0, 1e12)) }
      const result = await work(call, history)
      if (isClientResponse(result) && httpFailureOf(result) !== undefined) onFailure(result)
      return result
    } catch (error) {
      onFailure(error)
      throw error
    } finally {
      const tokens = used ?? estimate.tokens
      addUsage(tokens - cost[0])
      this.link.correct(waiter, [tokens - cost[0], 0], weightOf([tokens, 1], sizes) - waiter.weight)
      // A provider's or a worker's trouble must not use up a customer's quota. But stopping a reply does not make it free.
      const isFree = used === undefined && hasFailed && (quota === undefined || !(await wait.wasCancelled()))
      const quotaTokens = isFree ? 0 : tokens
      if (quotaTokens > 0) history.noteUse(quotaTokens)
      // Await this, so that the quota is settled before the caller stores the result.
      if (quota !== undefined) await quota.settle(estimate.tokens, quotaTokens)
    }
  }

  #stateOf(key: string): KeyState {
    const state = this.#keys.get(key) ?? { history: new KeyHistory() }
    this.#keys.delete(key)
    this.#keys.set(key, state)
    // Forget several at once, because V8 walks over all deleted entries to find a map's first key.
    if (this.#keys.size > maxLimitKeys)
      for (const oldest of this.#keys.keys().take(keysForgottenAtOnce)) this.#keys.delete(oldest)
    if (key === '' || this.#quota === undefined) return { history: state.history }
    state.quota ??= new KeyQuota({ ...this.parts, quota: () => this.#quota }, key)
    return state
  }

  get #limit(): BudgetUsage['limit'] {
    const { sizes, everyMs } = this.#bounds
    const perKey = this.#quota && { tokens: this.#quota.tokens, everyMs: this.#quota.everyMs }
    return { tokens: sizes[0], requests: this.#rates.requests && Math.floor(sizes[1]), everyMs, perKey }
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
}

/** A call's fraction of the budget: of the tokens or of the requests, whichever is larger. */
function weightOf(cost: Amounts, sizes: Amounts): number {
  return Math.max(cost[0] / sizes[0], cost[1] / sizes[1])
}
