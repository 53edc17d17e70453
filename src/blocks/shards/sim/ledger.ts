import { bytesFromText } from '../../../core/base/bytes.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import type { Compare, KeyValue, Operation, OperationReply } from '../../../core/contracts/store.ts'
import { Calls } from './calls.ts'
import { accounts, items, rangeOf } from './keys.ts'
import { putting, type ShardUser, textOf } from './shard-user.ts'

/** One operation of a transaction. `if` is a condition: the key has this value, or is absent for `null`. */
type Step =
  | readonly ['get', string]
  | readonly ['if', string, string | null]
  | readonly ['range', string, string]
  | readonly ['put', string, string]
  | readonly ['delete', string]

const openingBalance = 100

/** A workload of cross-shard transactions: bank transfers, item changes and range reads. A value is `NUMBER UNIQUE`. */
export class Ledger {
  readonly calls = new Calls<undefined>()
  readonly counts = { transfers: 0, transfersOvertaken: 0, audits: 0 }
  #values = 0

  async once(user: ShardUser): Promise<void> {
    const roll = user.random.float()
    if (roll < 0.45) await this.#transfer(user)
    else if (roll < 0.75) await this.#shuffleItems(user)
    else await this.audit(user)
  }

  /** Reads and checks all accounts and items at one moment. Returns false if the read failed. */
  async audit(user: ShardUser): Promise<boolean> {
    const range = { key: rangeOf('a').key, end: rangeOf('i').end }
    const asked = { process: user.name, tag: undefined, steps: [['range', range.key, range.end]] }
    const order = user.random.pick(['ascending', 'descending'] as const)
    const read = () => user.store.range({ ...range, order })
    const reply = await this.calls.perform(user, asked, read, ({ kvs }) => [objectOf(kvs)])
    if (reply === undefined) return false
    this.counts.audits++
    const keys = reply.kvs.map(({ key }) => key)
    const inOrder = order === 'ascending' ? keys.toSorted() : keys.toSorted().toReversed()
    if (keys.join() !== inOrder.join() || reply.count !== new Set(keys).size)
      user.observations.violated(
        'range-in-order',
        `${user.name} read ${keys.join(', ')}: ${reply.count} keys, ${order}`,
      )
    const values = objectOf(reply.kvs)
    const sum = accounts.reduce((all, key) => all + balanceOf(values[key] ?? null), 0)
    if (sum !== accounts.length * openingBalance)
      user.observations.violated(
        'bank-total',
        `${user.name} read balances with the wrong total ${sum}: ${JSON.stringify(values)}`,
      )
    return true
  }

  async #transfer(user: ShardUser): Promise<void> {
    const keys = user.random.shuffle(accounts).slice(0, 2)
    const reads = keys.map((key): Step => ['get', key])
    const before = (await this.#txn(user, reads)) as (string | null)[] | undefined
    if (before === undefined) return
    const amount = user.random.integer(1, 9)
    const newBalance = (i: number): number => balanceOf(before[i] ?? null) + (i === 0 ? -amount : amount)
    const after = await this.#txn(user, [
      ...keys.map((key, i): Step => ['if', key, before[i] ?? null]),
      ...keys.map((key, i): Step => ['put', key, this.#value(newBalance(i))]),
    ])
    if (after !== undefined)
      this.counts[before.every((value, i) => value === after[i]) ? 'transfers' : 'transfersOvertaken']++
  }

  /** Runs writes that depend on keys that they do not write, and range reads that must see no phantoms. */
  async #shuffleItems(user: ShardUser): Promise<void> {
    const [first, second, third] = user.random.shuffle(items) as [string, string, string]
    const { key, end } = rangeOf('i')
    const steps = user.random.pick<Step[]>([
      [
        ['if', first, null],
        ['put', second, this.#value(0)],
      ],
      [
        ['range', key, end],
        ['put', first, this.#value(0)],
        ['delete', second],
      ],
      [
        ['put', first, this.#value(0)],
        ['delete', second],
        ['range', key, end],
        ['get', third],
      ],
      [['delete', first]],
    ])
    await this.#txn(user, steps)
  }

  async #txn(user: ShardUser, steps: readonly Step[]): Promise<readonly JsonValue[] | undefined> {
    const isChange = (step: Step): boolean => step[0] === 'put' || step[0] === 'delete'
    const request = {
      compare: steps.flatMap(compareOf),
      then: steps.map(operationOf),
      // With a condition, all reads come before the writes, so the replies have the same positions in both branches.
      else: steps.filter((step) => !isChange(step)).map(operationOf),
    }
    if (steps.some(isChange)) user.mayBeStruck()
    const results = ({ replies }: { readonly replies: readonly OperationReply[] }): JsonValue[] =>
      steps.map((step, i) => resultOf(step, replies[i]))
    const asked = { process: user.name, tag: undefined, steps }
    const reply = await this.calls.perform(user, asked, () => user.store.txn(request), results)
    return reply && results(reply)
  }

  #value(number: number): string {
    return `${number} t${++this.#values}`
  }
}

function balanceOf(value: string | null): number {
  return value === null ? openingBalance : Number.parseInt(value, 10)
}

function compareOf(step: Step): Compare[] {
  if (step[0] !== 'if') return []
  const [, key, value] = step
  return [
    value === null
      ? { target: 'version', key, op: '=', value: 0 }
      : { target: 'value', key, op: '=', value: bytesFromText(value) },
  ]
}

function operationOf(step: Step): Operation {
  if (step[0] === 'put') return putting(step[1], step[2])
  if (step[0] === 'delete') return { op: 'delete', key: step[1] }
  return { op: 'range', key: step[1], end: step[0] === 'range' ? step[2] : undefined }
}

function resultOf([verb]: Step, reply: OperationReply | undefined): JsonValue {
  if (reply?.op !== 'range') return null
  return verb === 'range' ? objectOf(reply.kvs) : textOf(reply.kvs[0])
}

function objectOf(kvs: readonly KeyValue[]): Record<string, string | null> {
  return Object.fromEntries(kvs.map((kv) => [kv.key, textOf(kv)]))
}
