// etcd's KV service: range, put, delete, transaction and compaction, on the default store.
import { deletableParts } from '../../core/store/own-keys.ts'
import { methods, type ReceivedOperation, type SentOperationResponse } from '../../engines/etcd/messages.ts'
import type { EtcdCall, ResponseHeader } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import {
  capped,
  checkRange,
  keyRangeOf,
  rangeResponseOf,
  readRange,
  readSerializable,
  storeRangeOf,
} from './ranges.ts'
import { admitted, type Handler, unary } from './service.ts'
import { checkPut, checkTxn } from './txn-checks.ts'
import { runTxn } from './txn.ts'

export const kvService: readonly Handler[] = [
  admitted(methods.range, async (range, call) => {
    checkRange(range)
    const request = storeRangeOf(range)
    const result = await (range.serializable
      ? readSerializable(call, (options) => readRange(call, request, options))
      : readRange(call, request, call.options))
    await call.endpoint.leaseIds.reach(result.kvs)
    return rangeResponseOf(call, range, result, call.header(result.revision))
  }),

  admitted(methods.put, async (put, call) => {
    checkPut(put)
    call.assertWritable()
    call.assertMayPut(put.key)
    if (put.prevKv || put.ignoreValue || put.ignoreLease) {
      const { header, response } = await runAsTxn(call, { put })
      return { ...response?.put, header }
    }
    const lease = await call.endpoint.leaseIds.leaseOf(put.lease, call.options)
    const { revision } = await call.txn({ then: [{ op: 'put', key: put.key, value: put.value, lease }] })
    return { header: call.header(revision) }
  }),

  admitted(
    methods.deleteRange,
    async (deletion, call) => {
      if (deletion.key === '') throw etcdError('emptyKey')
      // Throws if the range has only the blocks' keys. Althing's own etcd engine deletes those only in transactions.
      deletableParts(keyRangeOf(deletion))
      const { header, response } = await runAsTxn(call, { delete: deletion })
      return { ...response?.delete, header }
    },
    { isFinishing: true },
  ),

  admitted(methods.txn, (txn, call) => {
    checkTxn(txn)
    const onlyReads = [...txn.success, ...txn.failure].every(({ range }) => range !== undefined)
    if (!onlyReads) call.assertWritable()
    return runTxn(call, txn)
  }),

  unary(methods.compact, async ({ revision }, call) => {
    // The store accepts a revision that is already compacted, but etcd refuses it.
    const { compactRevision } = await call.endpoint.endpointHost.caughtUp()
    if (revision > 0) await call.store.compact(capped(revision), call.options)
    if (revision < 0 || (compactRevision > 0 && revision <= compactRevision)) throw etcdError('compacted')
    return { header: call.header() }
  }),
]

async function runAsTxn(
  call: EtcdCall,
  operation: Partial<ReceivedOperation>,
): Promise<{ header: ResponseHeader | undefined; response: SentOperationResponse | undefined }> {
  const success = [{ range: undefined, put: undefined, delete: undefined, txn: undefined, ...operation }]
  const { header, responses } = await runTxn(call, { compare: [], success, failure: [] })
  return { header, response: responses?.[0] }
}
