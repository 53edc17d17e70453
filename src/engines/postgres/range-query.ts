import { byteStringFromBytes } from '../../core/base/bytes.ts'
import { type KeyValue, type RangeReply, type RangeRequest, storeLimits } from '../../core/contracts/store.ts'
import { compacted, futureRevision } from '../../core/model/key-space.ts'
import { boundsOf, bufferOf } from './key-bounds.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import type { Statement } from './postgres-connection.ts'
import { metaRow } from './sql/tables.ts'

/** Every row carries the revision of the moment: one statement, one snapshot. */
const head = 'm.revision as newest, m.compact_revision as compacted'
const columns = 'key, value, create_revision, mod_revision, version, lease'

/** One statement for the keys of a range, their number and the revision they were read at. `bytesMax` bounds the keys and values of the reply. */
export function rangeStatement(
  { schema }: Place,
  request: RangeRequest,
  isFlushed: boolean,
  bytesMax: number = storeLimits.rangeReplyBytesMax,
): Statement {
  const { from, end } = boundsOf(request)
  const bounds = [bufferOf(from), bufferOf(end)]
  const at = request.revision
  const source = at === undefined ? currentKeys(schema) : olderKeys(schema)
  const values = at === undefined ? bounds : [...bounds, at]
  // Keys that have changed since the flush mark count and appear as they were before.
  const changed = isFlushed && at === undefined ? `${schema}.changed_keys(m.revision, $1, $2)` : undefined
  const surplus = changed && `(select count(*) filter (where exists_now) - count(key) from ${changed})`
  const moment = `${metaRow(schema, isFlushed)}
cross join lateral (select count(*) - ${surplus ?? 0} as count from (${source}) s) c`
  if (request.countOnly === true) return { text: `select ${head}, c.count from ${moment}`, values }
  const order = request.order === 'descending' ? 'key desc' : 'key'
  const page = `order by ${order} limit $${values.length + 1}`
  const keys =
    changed === undefined
      ? source
      : `(${source} and mod_revision <= m.revision ${page}) union all select ${columns} from ${changed} where version > 0`
  const value = request.keysOnly === true ? `''::bytea` : 'value'
  const text = `select ${head}, c.count, k.* from ${moment}
left join lateral (
  select * from (
    select *, sum(octet_length(key) + octet_length(value) + 32) over (order by ${order} rows unbounded preceding) as bytes
    from (select key, ${value} as value, create_revision, mod_revision, version, lease from (${keys}) s ${page}) limited
  ) measured where bytes <= $${values.length + 2}
) k on true
order by k.${order}`
  return { text, values: [...values, request.limit === 0 ? null : (request.limit ?? null), bytesMax] }
}

function currentKeys(schema: string): string {
  return `select ${columns} from ${schema}.keys where key >= $1 and key < $2`
}

function olderKeys(schema: string): string {
  return `select key, value, create_revision, revision as mod_revision, version, lease from (
    select distinct on (key) * from ${schema}.history where key >= $1 and key < $2 and revision <= $3
    order by key, revision desc
  ) newest_then where version > 0`
}

/** Throws `compacted` or `future-revision`. */
export function rangeReplyOf(rows: readonly Row[], request: RangeRequest): RangeReply {
  const first = rows[0] as Row
  const revision = Number(first.newest)
  const at = request.revision
  if (at !== undefined) {
    if (at > revision) throw futureRevision(at, revision)
    if (at < Number(first.compacted)) throw compacted(at, Number(first.compacted))
  }
  const kvs = rows.flatMap((row) => (Buffer.isBuffer(row.key) ? [keyValueOf(row)] : []))
  const count = first.count === undefined ? kvs.length : Number(first.count)
  return { revision, kvs, count, more: request.countOnly !== true && kvs.length < count }
}

export function keyValueOf(row: Row): KeyValue {
  return {
    key: byteStringFromBytes(row.key as Buffer),
    value: row.value as Buffer,
    createRevision: Number(row.create_revision),
    modRevision: Number(row.mod_revision),
    version: Number(row.version),
    lease: Number(row.lease),
  }
}
