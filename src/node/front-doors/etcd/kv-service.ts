import { methods } from '../../../engines/etcd/messages.ts'
import { checkRange, rangeResponseOf, readRange, storeRangeOf } from './ranges.ts'
import { type Handler, unary } from './service.ts'

export const kvService: readonly Handler[] = [
  unary(methods.range, async (asked, call) => {
    checkRange(asked)
    const options = asked.serializable
      ? { ...call.options, consistency: 'serializable' as const }
      : call.options
    const found = await readRange(call, storeRangeOf(asked), options)
    await call.door.leaseIds.reach(found.kvs)
    return rangeResponseOf(call, asked, found, call.header(found.revision))
  }),
  unary(methods.put, async ({ key, value, lease: id }, call) => {
    const lease = await call.door.leaseIds.leaseOf(id, call.options)
    const { revision } = await call.store.txn({ then: [{ op: 'put', key, value, lease }] }, call.options)
    return { header: call.header(revision) }
  }),
]
