import type { KeyValue } from '../../../core/contracts/store.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { reject } from '../../queues/job-errors.ts'
import type { BranchWork } from '../commit/ledger-participant.ts'
import type { StoreChanges } from '../../workflows/storage/store-changes.ts'

/** One account's share of a transfer between the simulated banks that test the commit protocols. */
export interface Booking {
  readonly account: string
  /** A negative amount is a withdrawal. */
  readonly amount: number
  readonly isRefused?: boolean
}

export interface Account {
  readonly balance: number
  /** The number of bookings that are prepared, but not yet committed or aborted. */
  readonly pending: number
}

export const accountsPrefix = '/accounts/'

/** A bank as a participant. None of its functions is idempotent, so any duplicate or late call shows in a balance. */
export function bankWork<Local>(
  add: (local: Local, account: string, change: Account) => Promise<unknown>,
): BranchWork<Local, Booking> {
  return {
    async prepare(local, { account, isRefused }) {
      await add(local, account, { balance: 0, pending: 1 })
      if (isRefused === true) throw reject('the account is closed')
    },
    commit: (local, { account, amount }) => add(local, account, { balance: amount, pending: -1 }),
    abort: (local, { account }) => add(local, account, { balance: 0, pending: -1 }),
    compensate: (local, { account, amount }) => add(local, account, { balance: -amount, pending: 0 }),
  }
}

export const storeBank = bankWork<StoreChanges>(async (changes, account, change) => {
  const { balance = 0, pending = 0 } = (await changes.get<Account>(accountsPrefix + account)) ?? {}
  changes.put(accountsPrefix + account, {
    balance: balance + change.balance,
    pending: pending + change.pending,
  })
})

/** Describes each account whose balance differs from the sum of its committed bookings, or that has pending ones. */
export function wrongAccounts(
  accounts: ReadonlyMap<string, Account>,
  committed: readonly Booking[],
): string[] {
  const due = new Map([...accounts.keys()].map((name) => [name, 0]))
  for (const { account, amount } of committed) due.set(account, (due.get(account) ?? 0) + amount)
  return [...due].flatMap(([name, sum]) => {
    const { balance = 0, pending = 0 } = accounts.get(name) ?? {}
    return balance === sum && pending === 0
      ? []
      : [`account ${name} has ${balance} with ${pending} pending, instead of ${sum}`]
  })
}

export function accountsIn(kvs: readonly KeyValue[]): Map<string, Account> {
  return new Map(kvs.map((kv) => [kv.key.slice(accountsPrefix.length), recordIn<Account>(kv)]))
}
