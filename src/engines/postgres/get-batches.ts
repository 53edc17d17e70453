import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyValue, RangeReply, RangeRequest, TxnReply } from '../../core/contracts/store.ts'
import type { TxnMutation } from '../../core/model/txn.ts'
import type { Batches } from '../polling/server.ts'
import { decodeTxnReply, encodeTxn, type TxnReplyJson } from './command-json.ts'
import { bufferOf, jobKeyPattern } from './key-bounds.ts'
import type { Row } from './library.ts'
import type { Place } from './place.ts'
import type { Statement } from './postgres-connection.ts'
import { levelMark } from './sql/level-mark.ts'

/**
 * Turns a batch of single-key reads into one statement, whose snapshot is newer than each caller's request. A row's
 * numbers come as one text, because each extra column costs more than a key does.
 *
 * - `numbers`: the newest revision and, if the key exists, its create revision, mod revision, version and lease.
 * - `value`: null if the key does not exist.
 */
export function getBatches(
  { schema }: Place,
  sharesSyncs = false,
): Batches<ByteString, RangeReply, Statement, readonly Row[]> {
  const columns = `concat_ws(' ', m.revision,
  k.create_revision, k.mod_revision, k.version, k.lease) as numbers, k.value`
  // PostgreSQL plans the query for one key once, but replans the query for an array for each length.
  const one = sharesSyncs
    ? `select * from ${schema}.flushed_gets(array[$1::bytea]) ${levelMark}`
    : `select ${columns} from ${schema}.meta m left join ${schema}.keys k on k.key = $1`
  const many = sharesSyncs
    ? `select * from ${schema}.flushed_gets($1) ${levelMark}`
    : `select ${columns}
from ${schema}.meta m cross join unnest($1::bytea[]) with ordinality wanted(wanted_key, place)
left join ${schema}.keys k on k.key = wanted.wanted_key order by wanted.place`
  const suffix = `${sharesSyncs ? '+' : '_'}${schema}`
  return {
    bytesOf: (key) => key.length,
    callOf: (keys) => {
      if (keys.some((key) => jobKeyPattern.test(key))) {
        const text = `select ${schema}.read_txn($1, $2) as reply ${levelMark}`
        return { text, values: [encodeTxn(readingOf(keys.map((key) => ({ key })))), Number.MAX_SAFE_INTEGER] }
      }
      const values = keys.map(bufferOf)
      return values.length === 1
        ? { name: `althing_get${suffix}`, text: one, values }
        : { name: `althing_gets${suffix}`, text: many, values: [values] }
    },
    repliesOf: (rows, keys) =>
      rows[0]?.reply === undefined
        ? rows.map((row, i) => replyOf(row, keys[i] as ByteString))
        : rangesOf(decodeTxnReply(rows[0].reply as TxnReplyJson, readingOf(keys.map((key) => ({ key }))))),
  }
}

/** Wraps the ranges in a transaction, which also sees the keys that stand for jobs. */
export function readingOf(ranges: readonly RangeRequest[]): TxnMutation {
  return { type: 'txn', compare: [], then: ranges.map((range) => ({ op: 'range', ...range })), else: [] }
}

export function rangesOf({ revision, replies }: TxnReply): RangeReply[] {
  return replies.flatMap((reply) =>
    reply.op === 'range' ? { revision, kvs: reply.kvs, count: reply.count, more: reply.more } : [],
  )
}

function replyOf({ numbers, value }: Row, key: ByteString): RangeReply {
  const [revision, createRevision, modRevision, version, lease] = (numbers as string)
    .split(' ')
    .map(Number) as [number, number, number, number, number]
  if (value === null) return { revision, kvs: [], count: 0, more: false }
  const found: KeyValue = { key, value: value as Buffer, createRevision, modRevision, version, lease }
  return { revision, kvs: [found], count: 1, more: false }
}
