// Redacts secrets from replies. An actor host's record has a secret that lets a process call, and so change, its
// actors. A caller that may only read the record gets it with an empty secret.
import type { ByteString } from '../../core/base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { hasSecret } from '../../core/block/actor-placement.ts'
import type { KeyValue, TxnReply, WatchBatch } from '../../core/contracts/store.ts'

export type MayWrite = (key: ByteString) => boolean

export function shownKeys<Reply extends { readonly kvs: readonly KeyValue[] }>(
  reply: Reply,
  mayWrite: MayWrite,
): Reply {
  if (!reply.kvs.some(({ key }) => hasSecret(key))) return reply
  return { ...reply, kvs: reply.kvs.map((kv) => shownKey(kv, mayWrite)) }
}

/** Only reads need redacting, since a put or delete returns only keys that its caller may write. */
export function shownTxn(reply: TxnReply, mayWrite: MayWrite): TxnReply {
  const replies = reply.replies.map((result) =>
    result.op === 'range' ? shownKeys(result, mayWrite) : result,
  )
  return { ...reply, replies }
}

/** A batch without secrets is returned as the same object, so that watchers can share its encoding. */
export function shownBatch(batch: WatchBatch, mayWrite: MayWrite): WatchBatch {
  if (batch.kind === 'resync') return shownKeys(batch, mayWrite)
  if (batch.kind !== 'events') return batch
  if (!batch.events.some((event) => hasSecret(event.type === 'put' ? event.kv.key : event.key))) return batch
  const events = batch.events.map((event) => ({
    ...event,
    ...(event.type === 'put' && { kv: shownKey(event.kv, mayWrite) }),
    ...(event.previous && { previous: shownKey(event.previous, mayWrite) }),
  }))
  return { ...batch, events }
}

function shownKey(kv: KeyValue, mayWrite: MayWrite): KeyValue {
  if (!hasSecret(kv.key) || kv.value.length === 0 || mayWrite(kv.key)) return kv
  return { ...kv, value: jsonBytes({ ...objectFromBytes(kv.value), secret: '' }) }
}
