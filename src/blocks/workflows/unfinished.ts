import { prefixRange } from '../../core/base/bytes.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { keys } from './saga-record.ts'
import { isFailing, type SagaStatus, statusOf } from './saga-status.ts'

export interface Unfinished {
  readonly counts: readonly {
    readonly name: string
    readonly open: number
    readonly failing: number
    readonly parked: number
  }[]
  /** The unfinished transactions: parked ones first, then those with a failing step, then the oldest. */
  readonly transactions: readonly SagaStatus[]
}

const pageSize = 500

const troubleOf = (status: SagaStatus): number =>
  status.parked !== undefined ? 2 : Number(isFailing(status))

/** Reads all open records a page at a time, and keeps `limit` of them. */
export async function readUnfinished(
  store: Store,
  limit: number,
  options?: CallOptions,
): Promise<Unfinished> {
  const counts = new Map<string, Unfinished['counts'][number]>()
  let transactions: SagaStatus[] = []
  for (let { key, end } = prefixRange(keys.open), more = true; more; ) {
    const page = await store.range({ key, end, limit: pageSize }, options)
    const found = page.kvs.map((kv) => statusOf(kv.key.slice(keys.open.length), recordIn(kv)))
    for (const status of found) {
      const { name } = status
      const { open = 0, failing = 0, parked = 0 } = counts.get(name) ?? {}
      const trouble = troubleOf(status)
      counts.set(name, {
        name,
        open: open + 1,
        failing: failing + Number(trouble === 1),
        parked: parked + Number(trouble === 2),
      })
    }
    transactions = [...transactions, ...found]
      .sort((a, b) => troubleOf(b) - troubleOf(a) || a.atMs - b.atMs)
      .slice(0, limit)
    more = page.more && found.length > 0
    key = `${page.kvs.at(-1)?.key}\0`
  }
  return { counts: [...counts.values()], transactions }
}
