import type { Operation } from 'althing'

/** The requests to a process's embedded store. Topics and blobs are not included. */
export interface StoreCounts {
  /** A key that is absent counts too. */
  keysRead: number
  keysWritten: number
  /** Of keys and values. */
  bytesWritten: number
}

/** Counts from now on. */
export async function countStoreRequests(): Promise<StoreCounts> {
  const { prototype } = (await import('althing/engines')).LocalStore
  const counts = { keysRead: 0, keysWritten: 0, bytesWritten: 0 }
  const [range, txn] = [Reflect.get(prototype, 'range'), Reflect.get(prototype, 'txn')]
  const countWrite = (operation: Operation): void => {
    if (operation.op === 'range') return
    counts.keysWritten += 1
    counts.bytesWritten += operation.key.length + (operation.op === 'put' ? operation.value.length : 0)
  }
  prototype.range = async function (request, options) {
    const reply = await range.call(this, request, options)
    counts.keysRead += reply.kvs.length || 1
    return reply
  }
  prototype.txn = async function (request, options) {
    const reply = await txn.call(this, request, options)
    for (const operation of (reply.succeeded ? request.then : request.else) ?? []) countWrite(operation)
    for (const each of reply.replies) if (each.op === 'range') counts.keysRead += each.kvs.length || 1
    return reply
  }
  return counts
}
