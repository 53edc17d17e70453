// Builds the statements that read the store's history for watches, and decodes their rows.
import { type ByteString, byteStringFromBytes } from '../../core/base/bytes.ts'
import type { KeyRange, KeyValue } from '../../core/contracts/store.ts'
import type { HistoryEvent, HistoryPage } from '../polling/server.ts'
import { boundsOf, bufferOf } from './key-bounds.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import type { Statement } from './postgres-connection.ts'
import { isInSpans } from './sql/read-history.ts'
import { metaRow } from './sql/tables.ts'
import { lostBefore } from './sql/timeline.ts'

/** The keys with `from <= key < end`. */
export interface Span {
  readonly from: ByteString
  readonly end: ByteString
}

interface HistoryOptions {
  readonly after: number
  readonly previous: boolean
  /** Whether to stop at the flush mark, the newest revision that is known to be durable. */
  readonly isFlushed: boolean
}

/** The most events and bytes that one statement reads. A revision is never split, so a single one may be larger. */
const maxEvents = 1_000
const maxBytes = 4 * 1024 * 1024
/** With more spans than this, the server gets one span that covers them all. */
const maxSpans = 1_024
/** Each poll sends its spans. With this many or more, their common prefix is sent only once. */
const minSpansForPrefix = 8

/** Sorted, disjoint spans that cover the ranges. */
export function spansOf(ranges: readonly KeyRange[]): readonly Span[] {
  const spans: { from: ByteString; end: ByteString }[] = []
  for (const { from, end } of ranges.map(boundsOf).sort((a, b) => (a.from < b.from ? -1 : 1))) {
    const last = spans.at(-1)
    if (from >= end) continue
    if (last === undefined || from > last.end) spans.push({ from, end })
    else if (end > last.end) last.end = end
  }
  return spans.length <= maxSpans
    ? spans
    : [{ from: (spans[0] as Span).from, end: (spans.at(-1) as Span).end }]
}

/**
 * Reads the spans' events after `after`, by revision and key. With `only`, it reads all events of that revision. The
 * parameters are the revision ($1), the spans' bounds ($2), the most events ($3) and the most bytes ($4). Each row
 * also has the store's revisions, and `available`: how many events matched before the limit on bytes.
 */
export function historyStatement(
  { schema }: Place,
  spans: readonly Span[],
  options: HistoryOptions & { readonly only?: number },
): Statement {
  const { after, only, previous, isFlushed } = options
  const { array, edges, shared } = spanArguments(spans, '$5')
  const concerned = isInSpans('h.key', array)
  // Without an upper bound the planner may expect a third of the table, and scan all of it.
  const which = only === undefined ? 'h.revision > $1 and h.revision <= m.revision' : 'h.revision = $1'
  const bounds = only === undefined ? [maxEvents + 1, maxBytes] : [null, Number.MAX_SAFE_INTEGER]
  const previousJoin = previous
    ? `left join lateral (
  select o.value as old_value, o.create_revision as old_create, o.revision as old_mod, o.version as old_version, o.lease as old_lease
  from ${schema}.history o where o.key = e.key and o.revision < e.revision order by o.revision desc limit 1
) p on true`
    : ''
  return {
    text: `select ${revisionColumns(schema)}, e.*${previous ? ', p.*' : ''}
from ${metaRow(schema, isFlushed)}
left join lateral (
  select * from (
    select f.*, count(*) over () as available,
      coalesce(sum(octet_length(f.key) + coalesce(octet_length(f.value), 0)) over (order by f.revision, f.key rows between unbounded preceding and 1 preceding), 0) as before
    from (
      select h.* from ${schema}.history h where ${which} and ${concerned} order by h.revision, h.key limit $3
    ) f
  ) measured where before < $4
) e on true
${previousJoin}
order by e.revision, e.key`,
    values: [only ?? after, edges, ...bounds, ...shared],
  }
}

/** Like `historyStatement`, but planned only once. It needs the optional function `read_history`. */
export function readHistoryStatement(
  { schema }: Place,
  spans: readonly Span[],
  { after, previous, isFlushed }: HistoryOptions,
): Statement {
  const { array, edges, shared } = spanArguments(spans, '$4')
  const metaSource = isFlushed
    ? `(select case when m.revision = n then n else ${schema}.await_flush(m.revision, n, ${array}) end as revision, m.compact_revision
from ${metaRow(schema, true)}, ${schema}.newest_revision() n) m`
    : metaRow(schema, false)
  return {
    name: `althing_log${shared.length}${isFlushed ? '+' : '-'}${schema}`,
    text: `select ${revisionColumns(schema)}, e.* from ${metaSource}
left join ${schema}.read_history($1, ${array}, ${maxEvents + 1}, ${maxBytes}, $3) e on e.revision <= m.revision order by e.revision, e.key`,
    values: [after, edges, previous, ...shared],
  }
}

const revisionColumns = (schema: string): string => `m.revision as newest, m.compact_revision as compacted,
  greatest((select p.revision from ${schema}.purge p), ${lostBefore(schema)}) as purged`

/** The bounds are the parameter $2. Their shared prefix, if there is one, is the last parameter. */
function spanArguments(spans: readonly Span[], last: string) {
  const prefix = spans.length < minSpansForPrefix ? '' : commonPrefix(spans)
  return {
    array: prefix === '' ? '$2::bytea[]' : `array(select ${last}::bytea || unnest($2::bytea[]))`,
    edges: spans.flatMap(({ from, end }) => [from, end]).map((key) => bufferOf(key.slice(prefix.length))),
    shared: prefix === '' ? [] : [bufferOf(prefix)],
  }
}

function commonPrefix(spans: readonly Span[]): ByteString {
  let prefix = spans[0]?.from ?? ''
  for (const { from, end } of spans)
    while (!from.startsWith(prefix) || !end.startsWith(prefix)) prefix = prefix.slice(0, -1)
  return prefix
}

/** Decodes the rows of a statement without `only`. If even the first revision is incomplete, returns `cutRevision`. */
export function historyPageOf(
  rows: readonly Row[],
): { readonly page: HistoryPage } | { readonly cutRevision: number } {
  const first = rows[0] as Row
  const revisions = revisionsOf(first)
  const found = rows.filter((row) => Buffer.isBuffer(row.key))
  const available = found.length === 0 ? 0 : Number(first.available ?? rows.length)
  const isCut = found.length > maxEvents || found.length < available
  if (!isCut) return { page: { ...revisions, upTo: revisions.newest, events: found.map(eventOf) } }
  const cutRevision = Number(found.at(-1)?.revision)
  const whole = found.filter((row) => Number(row.revision) < cutRevision)
  if (whole.length === 0) return { cutRevision }
  return { page: { ...revisions, upTo: cutRevision - 1, events: whole.map(eventOf) } }
}

/** Decodes the rows of a statement with `only`. */
export function wholeRevisionOf(rows: readonly Row[], revision: number): HistoryPage {
  const first = rows[0] as Row
  const events = rows.filter((row) => Buffer.isBuffer(row.key)).map(eventOf)
  return { ...revisionsOf(first), upTo: revision, events }
}

function revisionsOf(row: Row): Pick<HistoryPage, 'newest' | 'compactRevision' | 'purgedRevision'> {
  return {
    newest: Number(row.newest),
    compactRevision: Number(row.compacted),
    purgedRevision: Number(row.purged),
  }
}

function eventOf(row: Row): HistoryEvent {
  const revision = Number(row.revision)
  const key = byteStringFromBytes(row.key as Buffer)
  const previous = previousOf(key, row)

  if (Number(row.version) === 0)
    return { revision, event: { type: 'delete', key, modRevision: revision, previous } }
  const kv: KeyValue = {
    key,
    value: row.value as Buffer,
    createRevision: Number(row.create_revision),
    modRevision: revision,
    version: Number(row.version),
    lease: Number(row.lease),
  }
  return { revision, event: { type: 'put', kv, previous } }
}

function previousOf(key: ByteString, row: Row): KeyValue | undefined {
  const version = Number(row.old_version ?? 0)
  if (version === 0) return undefined
  return {
    key,
    value: row.old_value as Buffer,
    createRevision: Number(row.old_create),
    modRevision: Number(row.old_mod),
    version,
    lease: Number(row.old_lease),
  }
}
