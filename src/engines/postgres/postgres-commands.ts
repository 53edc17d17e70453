import { type ByteString, byteStringFromBytes } from '../../core/base/bytes.ts'
import {
  type LeaseId,
  type LeaseStatus,
  type RangeReply,
  type RangeRequest,
  type Store,
  storeLimits,
  type TxnReply,
} from '../../core/contracts/store.ts'
import { keyValueBytes } from '../../core/model/key-space.ts'
import { evaluateCompares, type TxnMutation } from '../../core/model/txn.ts'
import type { HistoryBounds } from '../../cluster/store/history-policy.ts'
import type { Attempt, Calls } from '../polling/calls.ts'
import { isGet } from '../polling/polling-store.ts'
import { refusalError } from '../polling/refusals.ts'
import type { Batches, HistoryPage, HistoryQuery, ServerCommands, ServerMutation } from '../polling/server.ts'
import { commandBatches } from './command-batches.ts'
import { type Command, commandOf, decodeTxnReply, encodeTxn, type TxnReplyJson } from './command-json.ts'
import { getBatches, rangesOf, readingOf } from './get-batches.ts'
import {
  historyPageOf,
  historyStatement,
  readHistoryStatement,
  spansOf,
  wholeRevisionOf,
} from './history-query.ts'
import { jobKeyPattern } from './key-bounds.ts'
import type { Row } from './library.ts'
import { notifyingBatches } from './notified-messages.ts'
import { levelMark } from './sql/level-mark.ts'
import type { Place } from './place.ts'
import type { Statement } from './postgres-connection.ts'
import { rangeReplyOf, rangeStatement } from './range-query.ts'
import type { SchemaFeatures } from './schema-features.ts'
import type { SharedPoll } from './shared-poll.ts'
import { incarnationQuery, lossQuery } from './sql/timeline.ts'
import type { Timeline } from './timeline.ts'

const leasesPerSweep = 500
const purgedPerStep = 250
/** How long compacted events stay readable, for watches that are up to date. */
const graceMs = 10_000
const leasesPerPage = 1_000
/** The most keys listed for one lease. `moreKeys` says that there are more. */
const maxKeysShown = 10_000

/** A refusal, as the server's functions return it. */
interface Refusal {
  readonly refused: string
  readonly lease?: number
  readonly limit?: number
  readonly asked?: number
  readonly newest?: number
  readonly compactRevision?: number
}

/** The store's commands as PostgreSQL statements. Only the functions in `sql/` change the store's rows. */
export class PostgresCommands implements ServerCommands<Statement, readonly Row[], Command, object> {
  readonly writes: Batches<Command, object, Statement, readonly Row[]>
  readonly gets: Batches<ByteString, RangeReply, Statement, readonly Row[]>
  readonly broadcasts: ReturnType<typeof notifyingBatches>
  readonly #calls: Calls<Statement, readonly Row[]>
  readonly #place: Place
  readonly #timeline: Timeline
  readonly #features: SchemaFeatures & { readonly poll?: SharedPoll }
  readonly #sharesSyncs: boolean
  /** The newest revision at the last sweep, flushed or not. */
  #sweptAt = 0

  constructor(
    calls: Calls<Statement, readonly Row[]>,
    place: Place,
    timeline: Timeline,
    features: SchemaFeatures & { readonly poll?: SharedPoll } = {},
  ) {
    this.#features = features
    this.#sharesSyncs = features.sharesSyncs === true
    this.writes = commandBatches(place, calls.world.random, features)
    this.gets = getBatches(place, this.#sharesSyncs)
    this.broadcasts = notifyingBatches(place)
    this.#calls = calls
    this.#place = place
    this.#timeline = timeline
  }

  commandOf(mutation: ServerMutation): Command {
    return commandOf(mutation)
  }

  txnReplyOf(reply: object, txn: TxnMutation): TxnReply {
    const decoded = decodeTxnReply(accepted(reply) as TxnReplyJson, txn)
    this.#timeline.see(decoded.revision)
    return decoded
  }

  numberOf(reply: object): number {
    const { lease, revision } = accepted(reply) as { readonly lease?: number; readonly revision?: number }
    return lease ?? (revision as number)
  }

  async readTxn(txn: TxnMutation, attempt: Attempt): Promise<TxnReply> {
    const plain = await this.#readKeys(txn, attempt)
    if (plain !== undefined) return plain
    const { schema } = this.#place
    // Jobs have no history. So a transaction with their keys reads the newest state, and waits until that is durable.
    const isFlushed =
      this.#sharesSyncs &&
      ![...txn.compare, ...txn.then, ...txn.else].some(({ key }) => jobKeyPattern.test(key))
    const [row] = await this.#run(attempt, {
      name: `althing_read${isFlushed ? '+' : '_'}${schema}`,
      text: `select ${schema}.${isFlushed ? 'flushed_' : ''}read_txn($1, $2) as reply ${levelMark}`,
      values: [encodeTxn(txn), storeLimits.rangeReplyBytesMax],
    })
    return this.txnReplyOf(row?.reply as object, txn)
  }

  /** Reads a range with one statement, and so from one snapshot of the primary. */
  async range(request: RangeRequest, attempt: Attempt, maxBytes?: number): Promise<RangeReply> {
    if (request.end === undefined && jobKeyPattern.test(request.key))
      return rangesOf(await this.readTxn(readingOf([request]), attempt))[0] as RangeReply
    const rows = await this.#run(attempt, rangeStatement(this.#place, request, this.#features, maxBytes))
    return rangeReplyOf(rows, request)
  }

  async keepAlive(leases: readonly LeaseId[], attempt: Attempt): Promise<readonly number[]> {
    const { schema } = this.#place
    const rows = await this.#run(attempt, {
      name: `althing_keep_${schema}`,
      text: `select lease, ttl from ${schema}.keep_alive($1)`,
      values: [leases],
    })
    const ttls = new Map(rows.map(({ lease, ttl }) => [Number(lease), Number(ttl)]))
    return leases.map((lease) => ttls.get(lease) ?? 0)
  }

  async leases(attempt: Attempt, ids?: readonly LeaseId[]): Promise<readonly LeaseStatus[]> {
    const all: LeaseStatus[] = []
    for (;;) {
      const page = statusesOf(await this.#run(attempt, this.#leasesAfter(all.at(-1)?.lease ?? 0, ids)))
      for (const status of page) all.push(status)
      if (page.length < leasesPerPage) return all
    }
  }

  async incarnation(attempt: Attempt): ReturnType<NonNullable<Store['incarnation']>> {
    const [row] = await this.#run(attempt, { text: incarnationQuery(this.#place.schema) })
    return {
      copy: (row?.copy ?? undefined) as string | undefined,
      mayHaveLostWrites: row?.mayHaveLostWrites === true,
      lostBefore: Number(row?.lostBefore ?? 0),
    }
  }

  async hasLost(revision: number, attempt: Attempt): Promise<boolean> {
    return (await this.#run(attempt, { text: lossQuery(this.#place.schema), values: [revision] })).length > 0
  }

  async compact(revision: number, attempt: Attempt): Promise<number> {
    const reply = accepted((await this.#call(attempt, 'compact', [revision])) as object)
    return (reply as { readonly compactRevision: number }).compactRevision
  }

  async history({ ranges, after, previous }: HistoryQuery, attempt: Attempt): Promise<HistoryPage> {
    const spans = spansOf(ranges)
    const options = { after, previous, isFlushed: this.#sharesSyncs }
    const statementOf = this.#features.hasReadHistory === true ? readHistoryStatement : historyStatement
    const rows = await this.#run(attempt, statementOf(this.#place, spans, options))
    this.#timeline.see(Number(rows[0]?.newest))
    const found = historyPageOf(rows)
    if ('page' in found) return found.page
    const only = found.cutRevision
    const statement = historyStatement(this.#place, spans, { ...options, only })
    return wholeRevisionOf(await this.#run(attempt, statement), only)
  }

  /** Sweeps expired leases, unless a shared poll has just found nothing to do. */
  async endLeases(attempt: Attempt): Promise<number | undefined> {
    if (this.#features.poll?.isQuiet === true) return undefined
    if (this.#sharesSyncs) {
      const { schema } = this.#place
      const text = `call ${schema}.late_sweep(${leasesPerSweep}, $1, null)`
      const name = `althing_sweep_${schema}`
      const [row] = await this.#run(attempt, { name, text, values: [this.#sweptAt] })
      const [nextMs, newest] = JSON.parse(row?.reply as string) as [number | null, number]
      this.#sweptAt = newest
      return nextMs ?? undefined
    }
    const next = await this.#call(attempt, 'sweep_leases', [leasesPerSweep])
    return typeof next === 'number' ? next : undefined
  }

  async shortenHistory({ keepRevisions, keepMs }: HistoryBounds, attempt: Attempt): Promise<boolean> {
    await this.#call(attempt, 'mark_and_compact', [keepRevisions, keepMs])
    const { schema } = this.#place
    // One step also covers the revisions that a failover has skipped.
    const next = `coalesce((select min(revision) from ${schema}.history where revision > p.revision), p.target)`
    const text = `select ${schema}.purge_history(${next} - p.revision + $1, $2) as more from ${schema}.purge p`
    return (await this.#run(attempt, { text, values: [purgedPerStep, graceMs] }))[0]?.more === true
  }

  /**
   * A fast path for a transaction that only gets single keys: one join reads them, and the keys of the conditions.
   * Returns `undefined` for any other transaction, if a condition fails, or if the reply is too large.
   */
  async #readKeys({ compare, then }: TxnMutation, attempt: Attempt): Promise<TxnReply | undefined> {
    if (then.length === 0 || compare.length > 2 * then.length || !then.every(isGet)) return undefined
    const keys = [...then, ...compare].map(({ key }) => key)
    if (keys.some((key) => jobKeyPattern.test(key))) return undefined
    const found = this.gets.repliesOf(await this.#run(attempt, this.gets.callOf(keys, 0, false)), keys)
    if (!evaluateCompares({ get: (key) => found[keys.lastIndexOf(key)]?.kvs[0] }, compare)) return undefined
    const ranges = found.slice(0, then.length)
    const bytes = ranges.flatMap(({ kvs }) => kvs).reduce((sum, kv) => sum + keyValueBytes(kv), 0)
    if (bytes > storeLimits.rangeReplyBytesMax) return undefined
    const { revision } = ranges[0] as RangeReply
    this.#timeline.see(revision)
    return {
      revision,
      succeeded: true,
      replies: ranges.map(({ kvs, count, more }) => ({ op: 'range', kvs, count, more })),
    }
  }

  #run(attempt: Attempt, statement: Statement): Promise<readonly Row[]> {
    return this.#calls.run(() => statement, attempt)
  }

  async #call(attempt: Attempt, name: string, values: readonly number[]): Promise<unknown> {
    const parameters = values.map((_, i) => `$${i + 1}`).join(', ')
    const text = `select ${this.#place.schema}.${name}(${parameters}) as result`
    return (await this.#run(attempt, { text, values }))[0]?.result
  }

  #leasesAfter(after: LeaseId, ids: readonly LeaseId[] | undefined): Statement {
    const { schema } = this.#place
    return {
      text: `select l.id, l.ttl_ms, greatest(0, extract(epoch from l.expires_at - clock_timestamp()) * 1000) as remaining_ms, k.key
from (select * from ${schema}.leases where id > $1 and ($4::bigint[] is null or id = any($4)) order by id limit $2) l
left join lateral (select key from ${schema}.keys where lease = l.id and lease <> 0 order by key limit $3) k on true
order by l.id, k.key`,
      values: [after, leasesPerPage, maxKeysShown + 1, ids ?? null],
    }
  }
}

function statusesOf(rows: readonly Row[]): LeaseStatus[] {
  const statuses: (LeaseStatus & { keys: string[]; moreKeys?: boolean })[] = []
  for (const row of rows) {
    let status = statuses.at(-1)
    if (status === undefined || status.lease !== row.id) {
      status = {
        lease: Number(row.id),
        ttlMs: Number(row.ttl_ms),
        remainingMs: Math.round(Number(row.remaining_ms)),
        keys: [],
      }
      statuses.push(status)
    }
    if (row.key === null) continue
    if (status.keys.length === maxKeysShown) status.moreKeys = true
    else status.keys.push(byteStringFromBytes(row.key as Buffer))
  }
  return statuses
}

/** Returns the reply, or throws if it is a refusal. */
function accepted(reply: object): object {
  if (!('refused' in reply)) return reply
  const { refused, lease, limit, asked, newest, compactRevision } = reply as Refusal
  throw refusalError(refused, lease ?? limit ?? asked, newest ?? compactRevision)
}
