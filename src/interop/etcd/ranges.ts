import { type ByteString, compareBytes } from '../../core/base/bytes.ts'
import type { Received, Sent } from '../../core/contracts/protobuf.ts'
import type { KeyRange, KeyValue, RangeReply, RangeRequest, ReadOptions } from '../../core/contracts/store.ts'
import { type rangeRequest, type rangeResponse, sortOrder, sortTarget } from '../../engines/etcd/messages.ts'
import { keyValueBytes } from '../../core/model/key-space.ts'
import type { EtcdCall, ResponseHeader } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import { GrpcError } from './grpc/grpc-error.ts'

export type AskedRange = Received<typeof rangeRequest>
export type Found = Omit<RangeReply, 'revision'>

/** Of the keys and values that one range may hold in memory. */
const maxRangeBytes = 256 * 1024 * 1024

const orders: Readonly<Record<number, (a: KeyValue, b: KeyValue) => number>> = {
  [sortTarget.key]: (a, b) => (a.key < b.key ? -1 : 1),
  [sortTarget.version]: (a, b) => a.version - b.version,
  [sortTarget.createRevision]: (a, b) => a.createRevision - b.createRevision,
  [sortTarget.modRevision]: (a, b) => a.modRevision - b.modRevision,
  [sortTarget.value]: (a, b) => compareBytes(a.value, b.value),
}

/** In etcd an empty end means one key, and an end of one zero byte means no end. */
export function keyRangeOf({
  key,
  rangeEnd,
}: {
  readonly key: ByteString
  readonly rangeEnd: ByteString
}): KeyRange {
  return rangeEnd === '' ? { key } : { key, end: rangeEnd === '\u0000' ? null : rangeEnd }
}

/** The store's numbers end at 2^53, where none of its revisions will ever be. */
export function safe(number: number): number {
  return Math.min(number, Number.MAX_SAFE_INTEGER)
}

export function checkRange(asked: AskedRange): void {
  if (asked.key === '') throw etcdError('emptyKey')
  const isOrder = asked.sortOrder >= sortOrder.none && asked.sortOrder <= sortOrder.descending
  if (!isOrder || orders[asked.sortTarget] === undefined) throw etcdError('invalidSort')
}

/** What the store must read for a range. Filters, and orders other than by key, are left to {@link rangeResponseOf}. */
export function storeRangeOf(asked: AskedRange): RangeRequest {
  const request: { -readonly [Name in keyof RangeRequest]: RangeRequest[Name] } = keyRangeOf(asked)
  if (asked.revision > 0) request.revision = safe(asked.revision)
  if (asked.countOnly) request.countOnly = true
  if (asked.keysOnly && asked.sortTarget !== sortTarget.value) request.keysOnly = true
  if (!isPlain(asked)) return request
  if (asked.limit > 0) request.limit = safe(asked.limit)
  if (asked.sortOrder === sortOrder.descending) request.order = 'descending'
  return request
}

/** Whether the store has left keys out because its reply was full. etcd never does. */
export function isCut(request: RangeRequest, found: Found): boolean {
  return found.more && found.kvs.length !== request.limit
}

/** Reads a range whole, in as many pages as the store needs, at one revision. */
export async function readRange(
  call: EtcdCall,
  request: RangeRequest,
  options: ReadOptions,
): Promise<RangeReply> {
  const first = await call.store.range(request, options)
  if (!isCut(request, first)) return first
  return {
    ...(await readRest(call, request, first, request.revision ?? first.revision)),
    revision: first.revision,
  }
}

/** Goes on with a range that was cut. */
export async function readRest(
  call: EtcdCall,
  request: RangeRequest,
  first: Found,
  revision: number,
): Promise<Found> {
  let found = first
  let bytes = 0
  while (isCut(request, found)) {
    const last = found.kvs.at(-1)?.key
    const rest = request.order === 'descending' ? { end: last } : { key: `${last}\u0000` }
    const limit = request.limit === undefined ? 0 : request.limit - found.kvs.length
    const page = await call.store.range(
      { ...request, ...(last === undefined ? {} : rest), limit, revision },
      call.options,
    )
    for (const kv of page.kvs) bytes += keyValueBytes(kv)
    if (bytes > maxRangeBytes)
      throw new GrpcError(
        'resourceExhausted',
        `althing: the range has over ${maxRangeBytes} bytes: read it in parts`,
      )
    found = { kvs: found.kvs.concat(page.kvs), count: first.count, more: page.more }
  }
  return found
}

/** `found` is the whole answer to {@link storeRangeOf}. As in etcd, `count` is that of the range before any filter. */
export function rangeResponseOf(
  call: EtcdCall,
  asked: AskedRange,
  found: Found,
  header: ResponseHeader,
): Sent<typeof rangeResponse> {
  const { kvs, more } = isPlain(asked) ? found : select(asked, found.kvs)
  return { header, kvs: kvs.map((kv) => call.endpoint.leaseIds.show(kv)), more, count: found.count }
}

function isPlain(asked: AskedRange): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = asked
  return (
    asked.sortTarget === sortTarget.key &&
    !(minModRevision || maxModRevision || minCreateRevision || maxCreateRevision)
  )
}

function select(asked: AskedRange, all: readonly KeyValue[]): Pick<Found, 'kvs' | 'more'> {
  const passed = all.filter(
    (kv) =>
      isWithin(kv.modRevision, asked.minModRevision, asked.maxModRevision) &&
      isWithin(kv.createRevision, asked.minCreateRevision, asked.maxCreateRevision),
  )
  const order = orders[asked.sortTarget] as (a: KeyValue, b: KeyValue) => number
  passed.sort(asked.sortOrder === sortOrder.descending ? (a, b) => order(b, a) : order)
  const kvs = asked.limit > 0 ? passed.slice(0, asked.limit) : passed
  const value = new Uint8Array(0)
  return { kvs: asked.keysOnly ? kvs.map((kv) => ({ ...kv, value })) : kvs, more: kvs.length < passed.length }
}

/** A bound of 0 is none. */
function isWithin(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max)
}
