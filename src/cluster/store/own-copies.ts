// Copies what an embedded store returns. The model's keys and values are its state, so a caller that changed their
// bytes would change the store without going through the log.
import type {
  KeyValue,
  Operation,
  OperationReply,
  RangeRequest,
  TxnReply,
  WatchBatch,
  WatchEvent,
} from '../../core/contracts/store.ts'
import { type TxnMutation, withOwnConditions } from '../../core/model/txn.ts'

export function ownKeyValue(kv: KeyValue): KeyValue {
  const { key, createRevision, modRevision, version, lease } = kv
  return { key, value: new Uint8Array(kv.value), createRevision, modRevision, version, lease }
}

export function ownTxnReply(reply: TxnReply): TxnReply {
  return { ...reply, replies: reply.replies.map(ownReply) }
}

export function ownBatch(batch: WatchBatch): WatchBatch {
  if (batch.kind === 'events') return { ...batch, events: batch.events.map(ownEvent) }
  if (batch.kind === 'resync') return { ...batch, kvs: batch.kvs.map(ownKeyValue) }
  return batch
}

/** Copies a read-only transaction, since its caller may change the original before it is served. */
export function ownReads(txn: TxnMutation): TxnMutation {
  const { compare } = withOwnConditions(txn)
  return { type: 'txn', compare, then: txn.then.map(ownRange), else: txn.else.map(ownRange) }
}

function ownRange({ key, end, limit, revision, order, keysOnly, countOnly }: RangeRequest): Operation {
  return { op: 'range', key, end, limit, revision, order, keysOnly, countOnly }
}

function ownReply(reply: OperationReply): OperationReply {
  if (reply.op === 'range')
    return { op: 'range', kvs: reply.kvs.map(ownKeyValue), count: reply.count, more: reply.more }
  if (reply.previous === undefined) return reply
  if (reply.op === 'put') return { ...reply, previous: ownKeyValue(reply.previous) }
  return { ...reply, previous: reply.previous.map(ownKeyValue) }
}

function ownEvent(event: WatchEvent): WatchEvent {
  const previous = { previous: event.previous === undefined ? undefined : ownKeyValue(event.previous) }
  return event.type === 'put'
    ? { ...event, kv: ownKeyValue(event.kv), ...previous }
    : { ...event, ...previous }
}
