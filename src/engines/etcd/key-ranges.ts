import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyRange, KeyValue, RangeReply, RangeRequest } from '../../core/contracts/store.ts'
import { keyValueBytes, type ReplyBudget } from '../../core/model/key-space.ts'
import { type EtcdRangeRequest, type EtcdRangeResponse, sortOrder } from './messages.ts'

export interface EtcdRange {
  readonly key: ByteString
  readonly rangeEnd: ByteString
}

const firstKey = '\u0000'
/** As `rangeEnd`: no end. */
const noEnd = '\u0000'

/**
 * A range that holds nothing, in a form that etcd takes. It lies behind `key`, where the caller has rights if it has them on what follows that.
 */
function nothingAfter(key: ByteString): EtcdRange {
  const place = `${key}\u0000`
  return { key: place, rangeEnd: place }
}

/** etcd's way to say a range: no empty key, an empty end for one key, an end of one zero byte for none. */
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

/** What etcd found, as far as it fits into `budget`. */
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
