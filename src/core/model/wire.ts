import type { ByteString } from '../base/bytes.ts'
import { AlthingError } from '../contracts/errors.ts'
import type {
  KeyRange,
  KeyValue,
  LeaseStatus,
  OperationReply,
  RangeReply,
  RangeRequest,
  TxnReply,
  WatchBatch,
  WatchEvent,
} from '../contracts/store.ts'
import { commandForms, type FormedType } from './command-forms.ts'
import { isErrorJson } from './reply-codec.ts'
import type { StoreReply } from './types.ts'
import { notByteString } from './validate.ts'

/**
 * Encodes the store's reads and replies as tuples of plain values, for MessagePack. Commands are in `codec.ts`. Byte
 * strings stay strings, since UTF-8 carries them exactly. Each decoder validates its input, and throws `corrupt`.
 */
export type Wire =
  null | boolean | number | string | Uint8Array | { readonly [name: string]: unknown } | readonly Wire[]

/** The fifth value has flags: 1 for descending order, 2 for `keysOnly`, and 4 for `countOnly`. */
export function encodeRangeRequest(request: RangeRequest): Wire {
  return [
    ...encodeKeyRange(request),
    request.limit ?? 0,
    (request.order === 'descending' ? 1 : 0) |
      (request.keysOnly === true ? 2 : 0) |
      (request.countOnly === true ? 4 : 0),
    request.revision ?? 0,
  ]
}

export function decodeRangeRequest(wire: unknown): RangeRequest {
  const [key, kind, end, limit, flags, revision] = tuple(wire, 6, 'a range request')
  const bits = uint(flags, 'flags')
  if (bits > 7) throw malformed('flags', flags)
  return {
    ...decodeKeyRange(key, kind, end),
    ...(uint(limit, 'limit') === 0 ? {} : { limit: limit as number }),
    ...((bits & 1) !== 0 ? { order: 'descending' as const } : {}),
    ...((bits & 2) !== 0 ? { keysOnly: true } : {}),
    ...((bits & 4) !== 0 ? { countOnly: true } : {}),
    ...(uint(revision, 'revision') === 0 ? {} : { revision: revision as number }),
  }
}

export function encodeRangeReply(reply: RangeReply): Wire {
  return [reply.revision, reply.kvs.map(encodeKeyValue), reply.count, reply.more]
}

export function decodeRangeReply(wire: unknown): RangeReply {
  const [revision, kvs, count, more] = tuple(wire, 4, 'a range reply')
  return {
    revision: uint(revision, 'revision'),
    kvs: list(kvs, 'kvs').map(decodeKeyValue),
    count: uint(count, 'count'),
    more: boolean(more, 'more'),
  }
}

/** Encodes a reply as `[type, ...fields]`. */
export function encodeStoreReply(reply: StoreReply): Wire {
  if (!reply.ok) return ['error', { ...reply.error }]
  if (reply.type === 'txn') {
    const { revision, succeeded, replies } = reply.reply
    return [reply.type, revision, succeeded, replies.map(encodeOperationReply)]
  }
  const values = reply as unknown as Readonly<Record<string, Wire>>
  return [reply.type, ...Object.keys(commandForms[reply.type].reply).map((name) => values[name] as Wire)]
}

export function decodeStoreReply(wire: unknown): StoreReply {
  const parts = list(wire, 'a store reply')
  const [type, first, second, third] = parts
  if (type === 'txn') return { ok: true, type, reply: decodeTxnReply(first, second, third) }
  if (type === 'error') {
    if (!isErrorJson(first)) throw malformed('an error', first)
    return { ok: false, error: first }
  }
  if (typeof type !== 'string' || !Object.hasOwn(commandForms, type)) throw malformed('a store reply', type)
  const { reply } = commandForms[type as FormedType]
  const fields = Object.entries(reply).map(([name, kind], i) => [name, readers[kind](parts[i + 1], name)])
  return { ok: true, type, ...Object.fromEntries(fields) } as StoreReply
}

export function encodeLeaseStatuses(leases: readonly LeaseStatus[]): Wire {
  return leases.map(({ lease, ttlMs, keys, remainingMs = null, moreKeys }) =>
    moreKeys === true ? [lease, ttlMs, keys, remainingMs, true] : [lease, ttlMs, keys, remainingMs],
  )
}

export function decodeLeaseStatuses(wire: unknown): LeaseStatus[] {
  return list(wire, 'leases').map((item) => {
    const parts = list(item, 'a lease')
    const [lease, ttlMs, keys, remainingMs, moreKeys] = parts.length === 5 ? parts : tuple(item, 4, 'a lease')
    return {
      lease: uint(lease, 'lease'),
      ttlMs: uint(ttlMs, 'ttlMs'),
      keys: list(keys, 'keys').map((key) => byteString(key, 'key')),
      ...(remainingMs === null ? {} : { remainingMs: finite(remainingMs, 'remainingMs') }),
      ...(moreKeys !== undefined && boolean(moreKeys, 'moreKeys') ? { moreKeys: true } : {}),
    }
  })
}

export function encodeWatchBatch(batch: WatchBatch): Wire {
  switch (batch.kind) {
    case 'events':
      return [batch.kind, batch.revision, batch.events.map(encodeWatchEvent)]
    case 'created':
    case 'progress':
      return [batch.kind, batch.revision]
    case 'resync':
      return [
        batch.kind,
        batch.revision,
        batch.fromRevision,
        batch.kvs.map(encodeKeyValue),
        batch.reason ?? null,
      ]
  }
}

export function decodeWatchBatch(wire: unknown): WatchBatch {
  const [kind, revisionWire, third, fourth, fifth] = list(wire, 'a watch batch')
  const revision = uint(revisionWire, 'revision')
  switch (kind) {
    case 'events':
      return { kind, revision, events: list(third, 'events').map(decodeWatchEvent) }
    case 'created':
    case 'progress':
      return { kind, revision }
    case 'resync':
      return {
        kind,
        revision,
        fromRevision: uint(third, 'fromRevision'),
        kvs: list(fourth, 'kvs').map(decodeKeyValue),
        ...decodeReason(fifth),
      }
    default:
      throw malformed('a watch batch', kind)
  }
}

/** Ignores a reason that only a later release knows. */
function decodeReason(wire: unknown): { reason?: 'slow' | 'compacted' } {
  return wire === 'slow' || wire === 'compacted' ? { reason: wire } : {}
}

export function encodeKeyValue(kv: KeyValue): Wire {
  return [kv.key, kv.value, kv.createRevision, kv.modRevision, kv.version, kv.lease]
}

export function decodeKeyValue(wire: unknown): KeyValue {
  const [key, value, createRevision, modRevision, version, lease] = tuple(wire, 6, 'a key')
  return {
    key: byteString(key, 'key'),
    value: bytes(value, 'value'),
    createRevision: uint(createRevision, 'createRevision'),
    modRevision: uint(modRevision, 'modRevision'),
    version: uint(version, 'version'),
    lease: uint(lease, 'lease'),
  }
}

export function encodeWatchEvent(event: WatchEvent): Wire {
  const previous = event.previous === undefined ? null : encodeKeyValue(event.previous)
  return event.type === 'put'
    ? [encodeKeyValue(event.kv), previous]
    : [event.key, event.modRevision, previous]
}

export function decodeWatchEvent(wire: unknown): WatchEvent {
  const parts = list(wire, 'an event')
  if (parts.length === 2) {
    return { type: 'put', kv: decodeKeyValue(parts[0]), ...decodePrevious(parts[1]) }
  }
  const [key, modRevision, previous] = tuple(parts, 3, 'an event')
  return {
    type: 'delete',
    key: byteString(key, 'key'),
    modRevision: uint(modRevision, 'modRevision'),
    ...decodePrevious(previous),
  }
}

function decodePrevious(wire: unknown): { previous?: KeyValue } {
  return wire === null ? {} : { previous: decodeKeyValue(wire) }
}

function encodeOperationReply(reply: OperationReply): Wire {
  switch (reply.op) {
    case 'range':
      return [reply.op, reply.kvs.map(encodeKeyValue), reply.count, reply.more]
    case 'put':
      return [reply.op, reply.previous === undefined ? null : encodeKeyValue(reply.previous)]
    case 'delete':
      return [reply.op, reply.deleted, reply.previous?.map(encodeKeyValue) ?? null]
  }
}

function decodeOperationReply(wire: unknown): OperationReply {
  const [op, first, second, third] = list(wire, 'an operation reply')
  switch (op) {
    case 'range':
      return {
        op,
        kvs: list(first, 'kvs').map(decodeKeyValue),
        count: uint(second, 'count'),
        more: boolean(third, 'more'),
      }
    case 'put':
      return { op, ...decodePrevious(first) }
    case 'delete':
      return {
        op,
        deleted: uint(first, 'deleted'),
        ...(second === null ? {} : { previous: list(second, 'previous').map(decodeKeyValue) }),
      }
    default:
      throw malformed('an operation reply', op)
  }
}

function decodeTxnReply(revision: unknown, succeeded: unknown, replies: unknown): TxnReply {
  return {
    revision: uint(revision, 'revision'),
    succeeded: boolean(succeeded, 'succeeded'),
    replies: list(replies, 'replies').map(decodeOperationReply),
  }
}

/** The middle value is 0 for one key, 1 for an open end, or 2 if `end` applies. */
function encodeKeyRange(range: RangeRequest): [string, number, string] {
  if (range.end === undefined) return [range.key, 0, '']
  return range.end === null ? [range.key, 1, ''] : [range.key, 2, range.end]
}

function decodeKeyRange(key: unknown, kind: unknown, end: unknown): KeyRange {
  const from = byteString(key, 'key')
  const to = byteString(end, 'end')
  if (kind === 0) return { key: from }
  if (kind === 1) return { key: from, end: null }
  if (kind === 2) return { key: from, end: to }
  throw malformed('the kind of a range', kind)
}

export function byteString(value: unknown, what: string): ByteString {
  if (typeof value !== 'string' || notByteString.test(value)) throw malformed(what, value)
  return value
}

export function text(value: unknown, what: string): string {
  if (typeof value !== 'string') throw malformed(what, value)
  return value
}

export function bytes(value: unknown, what: string): Uint8Array {
  if (!(value instanceof Uint8Array)) throw malformed(what, value)
  return value
}

export function uint(value: unknown, what: string): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) throw malformed(what, value)
  return value as number
}

export function uints(value: unknown, what: string): number[] {
  return list(value, what).map((item) => uint(item, what))
}

const readers = { uint, uints, text }

function finite(value: unknown, what: string): number {
  if (!Number.isFinite(value)) throw malformed(what, value)
  return value as number
}

export function boolean(value: unknown, what: string): boolean {
  if (typeof value !== 'boolean') throw malformed(what, value)
  return value
}

export function list(value: unknown, what: string): readonly unknown[] {
  if (!Array.isArray(value)) throw malformed(what, value)
  return value
}

function tuple(value: unknown, length: number, what: string): readonly unknown[] {
  if (!Array.isArray(value) || value.length !== length) throw malformed(what, value)
  return value
}

export function malformed(what: string, value: unknown): AlthingError {
  const type = value === null ? 'null' : typeof value
  const given = Array.isArray(value) ? `an array of ${value.length}` : type
  return new AlthingError(
    'corrupt',
    `a network message is malformed: it has ${given} where ${what} was expected`,
  )
}
