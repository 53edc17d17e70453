import { type ByteString, textFromByteString } from '../../../core/base/bytes.ts'
import type { Operation as StoreOperation, Store } from '../../../core/contracts/store.ts'
import { currentOperation, isTraced, traceOperation } from '../../../core/contracts/tracing.ts'

/**
 * Has the reads and transactions of a store traced, where an operation asks for them: what the store's clients do by themselves, such as the renewal of leases, is left out. Returns the way to
 * stop.
 */
export function traceStore(store: Store, system: string): () => void {
  const range = store.range.bind(store)
  const txn = store.txn.bind(store)
  const call = <T>(operation: string, key: ByteString | undefined, work: () => T): T => {
    // Calls of the typed store say all this themselves.
    const above = currentOperation()
    if (above === undefined || above.name.startsWith('althing.store.')) return work()
    const summary = key === undefined ? operation : `${operation} ${readable(key)}`
    const attributes = {
      'db.system.name': system,
      'db.operation.name': operation,
      'db.query.summary': summary,
    }
    return traceOperation({ name: `${operation} ${system}`, kind: 'client', attributes }, work)
  }
  // A closure over the arguments would cost untraced calls an allocation too.
  const own: Pick<Store, 'range' | 'txn'> = {
    range: (request, options) =>
      isTraced() ? call('range', request.key, range.bind(store, request, options)) : range(request, options),
    txn: (request, options) =>
      isTraced()
        ? call('txn', firstKey(request.then), txn.bind(store, request, options))
        : txn(request, options),
  }
  Object.assign(store, own)
  return () => void Object.assign(store, { range, txn })
}

function firstKey(operations: readonly StoreOperation[] = []): ByteString | undefined {
  return operations[0]?.key
}

/** Keys need not be text. */
function readable(key: ByteString): string {
  try {
    return textFromByteString(key)
  } catch {
    return `0x${Buffer.from(key, 'latin1').toString('hex')}`
  }
}
