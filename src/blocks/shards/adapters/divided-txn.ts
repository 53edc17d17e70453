// Splits a transaction by the shards that own its keys, and merges the shards' replies.
import { sum } from '../../../core/base/sum.ts'
import {
  type KeyRange,
  type KeyValue,
  type Operation,
  type OperationReply,
  type RangeRequest,
  storeLimits,
  type TxnReply,
} from '../../../core/contracts/store.ts'
import type { MappedShard, ShardFinder, TxnPart } from '../model/shard-map.ts'
import { keyValueBytes } from '../../../core/model/key-space.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'

type RangePart = Extract<OperationReply, { op: 'range' }>

/** Splits a transaction into one part per shard, in id order. One without keys reads every shard's revision. */
export function divide(finder: ShardFinder, txn: TxnMutation): readonly TxnPart[] {
  const items = [...txn.compare, ...txn.then, ...txn.else]
  // The common case, one item on one shard, needs no map.
  const [only] = items
  const owners = items.length === 1 && only !== undefined ? finder.of(rangeOf(only)) : []
  if (owners.length === 1) return [{ shard: owners[0] as MappedShard, txn }]
  const shardsByItem = new Map(items.map((item) => [item, finder.of(rangeOf(item))]))
  const shards =
    items.length === 0 ? finder.of({ key: '', end: null }) : [...new Set([...shardsByItem.values()].flat())]
  if (shards.length === 1) return [{ shard: shards[0] as MappedShard, txn }]
  return shards
    .toSorted((a, b) => a.id - b.id)
    .map((shard) => {
      const isHere = (item: (typeof items)[number]): boolean =>
        shardsByItem.get(item)?.includes(shard) === true
      const compare = txn.compare.filter(isHere)
      return {
        shard,
        txn: { type: 'txn', compare, then: txn.then.filter(isHere), else: txn.else.filter(isHere) },
      }
    })
}

/** Merges the parts' replies into those of the whole transaction. All parts took the same branch. */
export function joinReplies(
  txn: TxnMutation,
  parts: readonly TxnPart[],
  replies: readonly TxnReply[],
): OperationReply[] {
  const branch = replies[0]?.succeeded === true ? 'then' : 'else'
  const budget = { bytes: storeLimits.rangeReplyBytesMax }
  const nextReplyIndex = parts.map(() => 0)
  return txn[branch].map((operation) => {
    const partReplies: OperationReply[] = []
    for (const [i, part] of parts.entries()) {
      const at = nextReplyIndex[i] as number
      if (part.txn[branch][at] !== operation) continue
      partReplies.push(replies[i]?.replies[at] as OperationReply)
      nextReplyIndex[i] = at + 1
    }
    if (operation.op === 'range') return joinRanges(operation, partReplies as RangePart[], budget)
    return operation.op === 'put' ? (partReplies[0] as OperationReply) : joinDeletes(operation, partReplies)
  })
}

function rangeOf(item: TxnMutation['compare'][number] | Operation): KeyRange {
  return item.op === 'range' || item.op === 'delete' ? item : { key: item.key }
}

/** Merges the shards' replies to one range read in key order, within the request's limit and the byte budget. */
export function joinRanges(
  request: RangeRequest,
  parts: readonly RangePart[],
  budget: { bytes: number },
): RangePart {
  const sign = request.order === 'descending' ? -1 : 1
  // A truncated part may be missing any key after its last, so the merged result must end there.
  const truncationPoints = new Set(parts.filter(({ more }) => more).map(({ kvs }) => kvs.at(-1)))
  const sortedKvs = parts.flatMap(({ kvs }) => kvs).sort((a, b) => sign * byKey(a, b))
  const kvs: KeyValue[] = []
  const isCutOffAtStart = truncationPoints.has(undefined)
  for (const kv of isCutOffAtStart ? [] : sortedKvs) {
    if (keyValueBytes(kv) > budget.bytes) break
    budget.bytes -= keyValueBytes(kv)
    kvs.push(kv)
    if (kvs.length === request.limit || truncationPoints.has(kv)) break
  }
  const count = sum(parts.map((part) => part.count))
  return { op: 'range', kvs, count, more: truncationPoints.size > 0 || kvs.length < sortedKvs.length }
}

function joinDeletes(
  { previous }: { readonly previous?: boolean },
  partReplies: readonly OperationReply[],
): OperationReply {
  const parts = partReplies as readonly Extract<OperationReply, { op: 'delete' }>[]
  const deleted = sum(parts.map((part) => part.deleted))
  if (previous !== true) return { op: 'delete', deleted }
  return { op: 'delete', deleted, previous: parts.flatMap((part) => part.previous ?? []).sort(byKey) }
}

function byKey(a: KeyValue, b: KeyValue): number {
  return a.key < b.key ? -1 : 1
}
