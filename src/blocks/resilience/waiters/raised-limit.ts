// A shared bucket stores the tokens that are left, so a larger limit alone would only refill it faster. This module
// adds the difference once, after an operator's change. Earlier calls still count. If each process added it, two that
// disagree would do so over and over.
import { inRounds } from '../../../core/base/in-rounds.ts'
import { isAsRead, putJson, readKeys, recordIn } from '../../../core/block/key-operations.ts'
import type { StoreParts } from '../../../core/block/store-parts.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import { EntryLeases } from '../../../core/leases/entry-leases.ts'
import { type Amounts, isNothing, plus } from '../budgets/amounts.ts'
import { maxAmount } from '../budgets/budget-options.ts'
import type { BudgetRecord } from '../budgets/budget-record.ts'
import { bucketKey, budgetKey } from '../cluster/limit-buckets.ts'
import { type Rate, type Rates, rateOf } from '../cluster/limit-disputes.ts'
import type { PolicyReport } from '../cluster/policy-report.ts'
import { SharedCosts } from '../cluster/shared-costs.ts'
import { waitingKeys } from './stored-waiters.ts'

/** A limit as running processes apply it. For a budget, `rate` counts tokens. */
export interface LimitInForce extends Rates {
  readonly kind: 'local' | 'shared' | 'budget'
  /** The keys of the calls that wait in those processes. */
  readonly keys: readonly string[]
}

export function limitInForce(name: string, reports: readonly PolicyReport[]): LimitInForce | undefined {
  const isNamed = (each: { readonly name: string }): boolean => each.name === name
  const status = reports.flatMap(({ limits }) => limits).find(isNamed)
  if (status === undefined) return undefined
  const budget = reports.flatMap(({ budgets = [] }) => budgets).find(isNamed)
  const waiters = reports.flatMap(({ waiters = [] }) => waiters).filter(isNamed)
  const common = { rate: rateOf(status), keys: waiters.flatMap(({ first }) => first.map(({ key }) => key)) }
  if (budget === undefined) return { ...common, kind: status.isShared ? 'shared' : 'local' }
  const { requests, everyMs, perKey } = budget.limit
  return {
    ...common,
    kind: 'budget',
    requests: requests === undefined ? undefined : { calls: requests, everyMs },
    perKey: perKey && { calls: perKey.tokens, everyMs: perKey.everyMs },
  }
}

/** Whether any part of the limit now allows a larger burst or a higher rate. */
export function isRaised(before: Rates, after: Rates): boolean {
  return (['rate', 'requests', 'perKey'] as const).some((part) => {
    const old = before[part]
    const now = after[part]
    if (old === undefined || now === undefined) return old !== undefined
    return now.calls > old.calls || now.calls * old.everyMs > old.calls * now.everyMs
  })
}

/** Of the buckets of keys, it credits only those with waiters. The others refill at the new rate. */
export async function creditRaise(
  { store, world }: StoreParts,
  name: string,
  { before, after }: Readonly<Record<'before' | 'after', LimitInForce>>,
  call: CallOptions,
): Promise<void> {
  const isBudget = after.kind === 'budget'
  const gainOf = (part: keyof Rates): number => Math.max(0, sizeOf(after[part]) - sizeOf(before[part]))
  if (isBudget) await creditBudget(store, name, [gainOf('rate'), gainOf('requests')], call)
  const part = isBudget ? 'perKey' : 'rate'
  const rate = after[part]
  if (rate === undefined || gainOf(part) === 0) return
  const parts = { store, world, leases: new EntryLeases(store, world) }
  const rules = { ...rate, recordMs: 2 * rate.everyMs, trustsWallClock: true }
  const keys = new Set(['', ...before.keys, ...after.keys, ...(await waitingKeys(store, name, call))])
  await inRounds([...keys], (key) => {
    const bucket = new SharedCosts(parts, bucketKey(store, name, key || undefined), rules)
    return bucket.charge({ cost: -gainOf(part), isCorrection: true })
  })
}

function sizeOf(rate: Rate | undefined): number {
  return rate?.calls ?? maxAmount
}

async function creditBudget(store: Store, name: string, gain: Amounts, call: CallOptions): Promise<void> {
  const key = budgetKey(name)
  while (!isNothing(gain)) {
    const [kv] = await readKeys(store, [key], call)
    // A missing record means a full bucket.
    if (kv === undefined) return
    const record = recordIn<BudgetRecord>(kv)
    const raised = { ...record, level: plus(record.level, gain), credited: plus(record.credited, gain) }
    const txn = { compare: [isAsRead(key, kv)], then: [putJson(key, raised, kv.lease)] }
    if ((await store.txn(txn, call)).succeeded) return
  }
}
