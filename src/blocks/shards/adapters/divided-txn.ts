import type {
  KeyRange,
  KeyValue,
  Operation,
  OperationReply,
  RangeRequest,
  TxnReply,
} from '../../../core/contracts/store.ts'
import { storeLimits } from '../../../core/contracts/store.ts'
import type { MappedShard, ShardFinder, TxnPart } from '../model/shard-map.ts'
import { keyValueBytes } from '../../../core/model/key-space.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'

type RangePart = Extract<OperationReply, { op: 'range' }>

/** The parts, in the order of their shards' ids. A transaction without keys asks for the revision, and so has a part on every shard. */
export function divide(finder: ShardFinder, txn: TxnMutation): readonly TxnPart[] {
  const items = [...txn.compare, ...txn.then, ...txn.else]
  const [only] = items
  const owners = items.length === 1 && only !== undefined ? finder.of(rangeOf(only)) : []
  if (owners.length === 1) return [{ shard: owners[0] as MappedShard, txn }]
  const places = new Map(items.map((item) => [item, finder.of(rangeOf(item))]))
  const all =
    items.length === 0 ? finder.of({ key: '', end: null }) : [...new Set([...places.values()].flat())]
  if (all.length === 1) return [{ shard: all[0] as MappedShard, txn }]
  return all
    .toSorted((a, b) => a.id - b.id)
    .map((shard) => {
      const isHere = (item: (typeof items)[number]): boolean => places.get(item)?.includes(shard) === true
      const { compare, then, else: otherwise } = txn
      return {
        shard,
        txn: {
          type: 'txn',
          compare: compare.filter(isHere),
          then: then.filter(isHere),
          else: otherwise.filter(isHere),
        },
      }
    })
}

/** The replies of the parts, all of which took the same branch, as those of the whole. */
export function joinReplies(
  txn: TxnMutation,
  parts: readonly TxnPart[],
  replies: readonly TxnReply[],
): OperationReply[] {
  const branch = replies[0]?.succeeded === true ? 'then' : 'else'
  const budget = { bytes: storeLimits.rangeReplyBytesMax }
  const next = parts.map(() => 0)
  return txn[branch].map((operation) => {
    const found: OperationReply[] = []
    for (const [i, part] of parts.entries()) {
      const at = next[i] as number
      if (part.txn[branch][at] !== operation) continue
      found.push(replies[i]?.replies[at] as OperationReply)
      next[i] = at + 1
    }
    if (operation.op === 'range') return joinRanges(operation, found as RangePart[], budget)
    return operation.op === 'put' ? (found[0] as OperationReply) : joinDeletes(operation, found)
  })
}

function rangeOf(item: TxnMutation['compare'][number] | Operation): KeyRange {
  return item.op === 'range' || item.op === 'delete' ? item : { key: item.key }
}

export function joinRanges(
  request: RangeRequest,
  parts: readonly RangePart[],
  budget: { bytes: number },
): RangePart {
  const sign = request.order === 'descending' ? -1 : 1
  // A part that was cut may lack any key behind its last.
  const lasts = new Set(parts.filter(({ more }) => more).map(({ kvs }) => kvs.at(-1)))
  const all = parts.flatMap(({ kvs }) => kvs).sort((a, b) => sign * byKey(a, b))
  const kvs: KeyValue[] = []
  for (const kv of lasts.has(undefined) ? [] : all) {
    if (keyValueBytes(kv) > budget.bytes) break
    budget.bytes -= keyValueBytes(kv)
    if (kvs.push(kv) === request.limit || lasts.has(kv)) break
  }
  const count = parts.reduce((sum, part) => sum + part.count, 0)
  return { op: 'range', kvs, count, more: lasts.size > 0 || kvs.length < all.length }
}

function joinDeletes(
  { previous }: { readonly previous?: boolean },
  found: readonly OperationReply[],
): OperationReply {
  const parts = found as readonly Extract<OperationReply, { op: 'delete' }>[]
  const deleted = parts.reduce((sum, part) => sum + part.deleted, 0)
  if (previous !== true) return { op: 'delete', deleted }
  return { op: 'delete', deleted, previous: parts.flatMap((part) => part.previous ?? []).sort(byKey) }
}

function byKey(a: KeyValue, b: KeyValue): number {
  return a.key < b.key ? -1 : 1
}
