// Converts key ranges and their replies between Althing's form and etcd's.
import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyRange, KeyValue, RangeReply, RangeRequest } from '../../core/contracts/store.ts'
import { keyValueBytes, type ReplyBudget } from '../../core/model/key-space.ts'
import { type EtcdRangeRequest, type EtcdRangeResponse, sortOrder } from './messages.ts'

export interface EtcdRange {
  readonly key: ByteString
  readonly rangeEnd: ByteString
}

const firstKey = '\u0000'
/** As a `rangeEnd`, this means "to the last key". */
const noEnd = '\u0000'

/** An empty range that etcd accepts. It is just after `key`, where the caller probably has permissions. */
function nothingAfter(key: ByteString): EtcdRange {
  const place = `${key}\u0000`
  return { key: place, rangeEnd: place }
}

/** etcd allows no empty key. An empty end means one key, and a zero byte means no end. */
export function etcdRange({ key, end }: KeyRange): EtcdRange {
  const from = key === '' ? firstKey : key
  if (end === undefined) return key === '' ? nothingAfter(from) : { key, rangeEnd: '' }
  if (end === null) return { key: from, rangeEnd: noEnd }
  return end <= from ? nothingAfter(from) : { key: from, rangeEnd: end }
}

export function etcdRangeRequest(request: RangeRequest, isSerializable: boolean): EtcdRangeRequest {
  const { limit = 0, revision = 0, order, keysOnly = false, countOnly = false } = request
  return {
    ...etcdRange(request),
    ...(limit === 0 ? {} : { limit }),
    ...(revision === 0 ? {} : { revision }),
    ...(order === 'descending' ? { sortOrder: sortOrder.descending } : {}),
    ...(isSerializable ? { serializable: true } : {}),
    ...(keysOnly ? { keysOnly } : {}),
    ...(countOnly ? { countOnly } : {}),
  }
}

/** Converts etcd's reply, keeping as many keys as fit in `budget`. */
export function rangeReplyOf(response: EtcdRangeResponse, budget: ReplyBudget): Omit<RangeReply, 'revision'> {
  const kvs: KeyValue[] = []
  let more = response.more
  for (const kv of response.kvs) {
    const bytes = keyValueBytes(kv)
    if (bytes > budget.bytes) {
      more = true
      break
    }
    budget.bytes -= bytes
    kvs.push(kv)
  }
  return { kvs, count: response.count, more }
}
