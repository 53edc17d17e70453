// Builds the statement that reads a range of keys, and decodes its rows.
import { byteStringFromBytes } from '../../core/base/bytes.ts'
import { type KeyValue, type RangeReply, type RangeRequest, storeLimits } from '../../core/contracts/store.ts'
import { compacted, futureRevision } from '../../core/model/key-space.ts'
import { boundsOf, bufferOf } from './key-bounds.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import type { Statement } from './postgres-connection.ts'
import type { SchemaFeatures } from './schema-features.ts'
import { levelMark } from './sql/level-mark.ts'
import { metaRow } from './sql/tables.ts'

/** Every row carries the store's revisions, so that they come from the same snapshot as the keys. */
const head = 'm.revision as newest, m.compact_revision as compacted'
const columns = 'key, value, create_revision, mod_revision, version, lease'

/**
 * Reads a range's keys, their count and the revision. `maxBytes` limits the keys and values of the reply. It uses the
 * best function that the schema has, and else plain SQL. `isFlushed` reads only up to the newest durable revision.
 */
export function rangeStatement(
  { schema }: Place,
  request: RangeRequest,
  { sharesSyncs: isFlushed = false, hasReadPage = false }: SchemaFeatures,
  maxBytes: number = storeLimits.rangeReplyBytesMax,
): Statement {
  const { from, end } = boundsOf(request)
  const bounds = [bufferOf(from), bufferOf(end)]
  const at = request.revision
  const limit = request.limit === 0 ? null : (request.limit ?? null)
  const isDescending = request.order === 'descending'
  const page = [...bounds, request.countOnly === true ? 0 : limit, maxBytes, request.keysOnly === true]
  if (isFlushed && hasReadPage)
    return {
      name: `read_page${schema}`,
      text: `select * from ${schema}.read_page($1, $2, $3, $4, $5, $6, $7, $8, true) ${levelMark}`,
      values: [...page, isDescending, request.skipCount === true, at ?? null],
    }
  if (isFlushed && at === undefined) {
    const name = isDescending ? 'flushed_last' : 'flushed_first'
    return {
      name: `${name}${schema}`,
      text: `select * from ${schema}.${name}($1, $2, $3, $4, $5)`,
      values: page,
    }
  }
  const meta = metaRow(schema, isFlushed)
  const source = at === undefined ? currentKeys(schema) : olderKeys(schema)
  const values = at === undefined ? bounds : [...bounds, at]
  if (request.countOnly !== true)
    return { text: shownKeys(meta, source, request, values.length), values: [...values, limit, maxBytes] }
  const text = `select ${head}, c.count from ${meta} cross join lateral (select count(*) from (${source}) s) c`
  return { text, values }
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

/** The query for a page of `source`. The limits on keys and bytes are the two parameters after the first `bound`. */
function shownKeys(meta: string, source: string, request: RangeRequest, bound: number): string {
  const order = request.order === 'descending' ? 'key desc' : 'key'
  const value = request.keysOnly === true ? `''::bytea` : 'value'
  return `select ${head}, c.count, k.* from ${meta}
cross join lateral (select count(*) from (${source}) s) c
left join lateral (
  select * from (
    select key, value, create_revision, mod_revision, version, lease,
      sum(octet_length(key) + octet_length(value) + 32) over (order by ${order} rows unbounded preceding) as bytes
    from (
      select key, ${value} as value, create_revision, mod_revision, version, lease from (${source}) s order by ${order} limit $${bound + 1}
    ) limited
  ) measured where bytes <= $${bound + 2}
) k on true
order by k.${order}`
}

/** Decodes the rows. Throws `compacted` or `future-revision` if the requested revision cannot be read. */
export function rangeReplyOf(rows: readonly Row[], request: RangeRequest): RangeReply {
  const last = rows.at(-1) as Row
  const revision = Number(last.newest)
  const at = request.revision
  if (at !== undefined) {
    if (at > revision) throw futureRevision(at, revision)
    if (at < Number(last.compacted)) throw compacted(at, Number(last.compacted))
  }
  const kvs = rows.flatMap((row) => (Buffer.isBuffer(row.key) ? [keyValueOf(row)] : []))
  const count = last.count === undefined ? kvs.length : Number(last.count)
  const more = last.more === true || (request.countOnly !== true && kvs.length < count)
  return { revision, kvs, count, more }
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
