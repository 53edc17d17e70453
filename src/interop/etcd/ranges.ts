// Translates etcd's range requests to store reads, and adds the filters and sort orders that the store lacks.
import { compareBytes } from '../../core/base/bytes.ts'
import type { Received, Sent } from '../../core/contracts/protobuf.ts'
import type { KeyRange, KeyValue, RangeReply, RangeRequest, ReadOptions } from '../../core/contracts/store.ts'
import { type rangeRequest, type rangeResponse, sortOrder, sortTarget } from '../../engines/etcd/messages.ts'
import { keyValueBytes } from '../../core/model/key-space.ts'
import type { EtcdCall, ResponseHeader } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import { GrpcError } from './grpc/grpc-error.ts'

export type EtcdRange = Received<typeof rangeRequest>
export type RangeResult = Omit<RangeReply, 'revision'>

/** The most bytes of keys and values that one range may hold in memory. */
const maxRangeBytes = 256 * 1024 * 1024
const leaderWaitMs = 1_000

const orders: Readonly<Record<number, (a: KeyValue, b: KeyValue) => number>> = {
  [sortTarget.key]: (a, b) => (a.key < b.key ? -1 : 1),
  [sortTarget.version]: (a, b) => a.version - b.version,
  [sortTarget.createRevision]: (a, b) => a.createRevision - b.createRevision,
  [sortTarget.modRevision]: (a, b) => a.modRevision - b.modRevision,
  [sortTarget.value]: (a, b) => compareBytes(a.value, b.value),
}

/** Converts etcd's form of a range, where an empty end means one key, and an end of one zero byte means no end. */
export function keyRangeOf({ key, rangeEnd }: Pick<EtcdRange, 'key' | 'rangeEnd'>): KeyRange {
  return rangeEnd === '' ? { key } : { key, end: rangeEnd === '\u0000' ? null : rangeEnd }
}

/** Caps a number at 2^53, where the store's numbers end. None of its revisions will ever reach that. */
export function capped(number: number): number {
  return Math.min(number, Number.MAX_SAFE_INTEGER)
}

export function checkRange(etcdRange: EtcdRange): void {
  if (etcdRange.key === '') throw etcdError('emptyKey')
  const isOrder = etcdRange.sortOrder >= sortOrder.none && etcdRange.sortOrder <= sortOrder.descending
  if (!isOrder || orders[etcdRange.sortTarget] === undefined) throw etcdError('invalidSort')
}

/** Returns the store read for a range. Filters, and orders other than by key, are left to {@link rangeResponseOf}. */
export function storeRangeOf(etcdRange: EtcdRange): RangeRequest {
  const request: { -readonly [Name in keyof RangeRequest]: RangeRequest[Name] } = keyRangeOf(etcdRange)
  if (etcdRange.revision > 0) request.revision = capped(etcdRange.revision)
  if (etcdRange.countOnly) request.countOnly = true
  if (etcdRange.keysOnly && etcdRange.sortTarget !== sortTarget.value) request.keysOnly = true
  if (!isUnfilteredByKey(etcdRange)) return request
  if (etcdRange.limit > 0) request.limit = capped(etcdRange.limit)
  if (etcdRange.sortOrder === sortOrder.descending) request.order = 'descending'
  return request
}

/** Whether the store has left keys out because its reply was full. etcd never does. */
export function isCut(request: RangeRequest, result: RangeResult): boolean {
  return result.more && result.kvs.length !== request.limit
}

/** Reads a whole range at one revision, in as many pages as the store needs. */
export async function readRange(
  call: EtcdCall,
  request: RangeRequest,
  options: ReadOptions,
): Promise<RangeReply> {
  const first = await call.store.range(request, options)
  if (!isCut(request, first)) return first
  const whole = await readRest(call, request, first, request.revision ?? first.revision)
  return { ...whole, revision: first.revision }
}

// Runs a serializable read. An etcd member applies a write before it answers, so its serializable reads see it. This
// node's replica may lag behind the leader's answer. Then the leader is asked, with the local result as a fallback.
export async function readSerializable<Reply extends { readonly revision: number }>(
  call: EtcdCall,
  read: (options: ReadOptions) => Promise<Reply>,
): Promise<Reply> {
  const { reportedRevision } = call.endpoint
  const local = await read({ ...call.options, consistency: 'serializable' })
  if (local.revision >= reportedRevision) return local
  return await read({ timeoutMs: leaderWaitMs }).catch(() => local)
}

/** Reads the rest of a range whose reply was cut short. */
export async function readRest(
  call: EtcdCall,
  request: RangeRequest,
  first: RangeResult,
  revision: number,
): Promise<RangeResult> {
  let result = first
  let bytes = 0
  while (isCut(request, result)) {
    const last = result.kvs.at(-1)?.key
    const rest = request.order === 'descending' ? { end: last } : { key: `${last}\u0000` }
    const limit = request.limit === undefined ? 0 : request.limit - result.kvs.length
    const page = await call.store.range(
      { ...request, ...(last === undefined ? {} : rest), limit, revision },
      call.options,
    )
    for (const kv of page.kvs) bytes += keyValueBytes(kv)
    const tooLarge = `althing: the range has over ${maxRangeBytes} bytes: read it in parts`
    if (bytes > maxRangeBytes) throw new GrpcError('resourceExhausted', tooLarge)
    result = { kvs: result.kvs.concat(page.kvs), count: first.count, more: page.more }
  }
  return result
}

/** Builds the response from the whole answer to {@link storeRangeOf}. As in etcd, `count` ignores the filters. */
export function rangeResponseOf(
  call: EtcdCall,
  etcdRange: EtcdRange,
  result: RangeResult,
  header: ResponseHeader,
): Sent<typeof rangeResponse> {
  const { kvs, more } = isUnfilteredByKey(etcdRange) ? result : filterAndSort(etcdRange, result.kvs)
  return { header, kvs: kvs.map((kv) => call.endpoint.leaseIds.show(kv)), more, count: result.count }
}

function isUnfilteredByKey(etcdRange: EtcdRange): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = etcdRange
  const hasFilter = minModRevision || maxModRevision || minCreateRevision || maxCreateRevision
  return etcdRange.sortTarget === sortTarget.key && !hasFilter
}

function filterAndSort(etcdRange: EtcdRange, all: readonly KeyValue[]): Pick<RangeResult, 'kvs' | 'more'> {
  const passed = all.filter(
    (kv) =>
      isWithin(kv.modRevision, etcdRange.minModRevision, etcdRange.maxModRevision) &&
      isWithin(kv.createRevision, etcdRange.minCreateRevision, etcdRange.maxCreateRevision),
  )
  const order = orders[etcdRange.sortTarget] as (a: KeyValue, b: KeyValue) => number
  passed.sort(etcdRange.sortOrder === sortOrder.descending ? (a, b) => order(b, a) : order)
  const kvs = etcdRange.limit > 0 ? passed.slice(0, etcdRange.limit) : passed
  const value = new Uint8Array(0)
  const more = kvs.length < passed.length
  return { kvs: etcdRange.keysOnly ? kvs.map((kv) => ({ ...kv, value })) : kvs, more }
}

/** Checks a revision against a filter. A `max` of 0 means no limit. */
function isWithin(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max)
}
