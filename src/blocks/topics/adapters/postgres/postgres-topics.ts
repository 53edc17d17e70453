import { builtInCapabilities } from '../built-in-log.ts'
import { sharedAbortController } from '../../../../core/base/shared-abort.ts'
import { type ErrorCode, refusal } from '../../../../core/contracts/errors.ts'
import type {
  AppendRequest,
  Log,
  LogCapabilities,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
  TopicSettings,
  TransactionMarker,
} from '../../../../core/contracts/log.ts'
import { checkTopic } from '../../../../core/contracts/log-arguments.ts'
import { BlockTables, replyOf } from '../../../../engines/postgres/block-tables.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { postgresError } from '../../../../engines/postgres/postgres-errors.ts'
import { Purger } from '../../../../engines/postgres/purger.ts'
import { type LogCall, LogCalls } from '../server-log/log-calls.ts'
import {
  type LogServer,
  nameOf,
  noPartition,
  noTopic,
  otherPartitions,
  pastEnd,
} from '../server-log/log-server.ts'
import { ServerLog } from '../server-log/server-log.ts'
import { AppendNotices } from './append-notices.ts'
import { compactTopic } from './compact-topic.ts'
import { logSchema } from './log-schema.ts'
import { PostgresSqlLog } from './postgres-sql-log.ts'
import { batchOf, readPage, recordsIn } from './stored-batches.ts'

interface PartitionRow extends Record<'start' | 'high' | 'bytes', number> {
  readonly open: Record<string, [transaction: number, offset: number]>
}

const compactionDelayMs = 30_000

/** The log of topics beside a store in PostgreSQL. It shares the store's connections, and closes with it. */
export async function postgresLog(access: PostgresAccess): Promise<Log> {
  const tables = new BlockTables(access, logSchema)
  if (access.needsTables === true) await tables.create()
  const server = new PostgresTopics(tables)
  const log = new ServerLog(
    new LogCalls(access.world, access.timeoutMs, postgresError, access.connection),
    server,
  )
  access.closing.addEventListener('abort', () => void log.close(), { signal: server.closing })
  return Object.assign(log, {
    sql: new PostgresSqlLog(tables, server.notices, server.closing),
    // Spread the waits, since reads that end together would each take a connection.
    idleWaitMs: () => access.world.random.integer(server.lookEveryMs / 2, server.lookEveryMs),
  })
}

/** Topics in tables of their own, changed by functions in the server. Start reading at `sql/tables.ts`. */
class PostgresTopics implements LogServer {
  readonly capabilities: LogCapabilities
  readonly lookEveryMs = 60_000
  readonly notices: AppendNotices
  readonly #closing = sharedAbortController()
  readonly #tables: BlockTables
  readonly #purger: Purger
  /** Compaction starts late: a log that is opened only to read metrics would claim partitions and abandon them. */
  #compactsFromMs: number

  constructor(tables: BlockTables) {
    this.capabilities = builtInCapabilities(tables.access.store.capabilities.durability)
    this.#tables = tables
    this.#compactsFromMs = tables.access.world.clock.monotonicMs() + compactionDelayMs
    this.notices = new AppendNotices(tables, this.closing)
    this.#purger = new Purger(tables, 'log_purge', this.closing)
  }

  get closing(): AbortSignal {
    return this.#closing.signal
  }

  continuity(): string {
    return this.#tables.access.connection.timeline.server
  }

  async create(topic: TopicSettings, call: LogCall): Promise<void> {
    await this.#tables.create()
    this.#compactsFromMs = -Infinity
    await call.change(async () => {
      const found = await this.#tables.call<number>('log_create', [JSON.stringify(topic)], call.signal)
      if (found !== topic.partitions) throw otherPartitions(topic, found)
    })
  }

  async topics(): Promise<readonly TopicSettings[]> {
    if (!(await this.#tables.exist())) return []
    const text = `select settings from ${this.#tables.access.place.schema}.log_topics`
    return (await this.#tables.run({ text })).map(({ settings }) =>
      checkTopic(settings as TopicSettings, this.capabilities),
    )
  }

  async remove(topic: string, call: LogCall): Promise<void> {
    if (!(await this.#tables.exist())) throw noTopic(topic)
    await call.change(async () => {
      if (!(await this.#tables.call('log_remove', [topic], call.signal))) throw noTopic(topic)
    })
    this.#purger.wake()
  }

  append(to: Partition, request: AppendRequest, call: LogCall): Promise<number> {
    const { records, compression, producer, transaction, original } = request
    const batch = [
      records.length,
      batchOf(records, compression),
      records.every(({ key }) => key !== undefined),
    ]
    const stamp = [producer && hexOf(producer.id), producer?.epoch, producer?.sequence, transaction]
    const values = [to.topic, to.partition, ...batch, ...stamp, original?.offset, original?.timeMs]
    return call.change(async () => {
      if (!(await this.#tables.exist())) throw noPartition(to)
      const [row] = await this.#tables.run(
        this.#tables.lateStatement('log_append', 'log_late_append', values),
        call.signal,
      )
      const reply = replyOf(row) as number | [ErrorCode, string] | null
      if (reply === null) throw noPartition(to)
      if (typeof reply !== 'number') throw refusal(reply[0], `cannot append to ${nameOf(to)}: ${reply[1]}`)
      if (transaction === undefined) this.notices.appended(to)
      return reply
    })
  }

  async endTransaction(of: Partition, marker: TransactionMarker, call: LogCall): Promise<void> {
    const values = [hexOf(marker.producer), marker.transaction, marker.outcome === 'abort']
    await call.change(() => this.#callOnPartition(of, 'log_mark', values, call))
    this.notices.appended(of)
  }

  read(from: Partition, request: Required<ReadRequest>, call: LogCall): Promise<ReadReply> {
    return this.notices.read(from, request, call.signal, async () => {
      const { batches, ...offsets } = await readPage(this.#tables, from, request.offset, request.bytesMax)
      return { records: recordsIn(batches, request.offset), ...offsets }
    })
  }

  async state(of: Partition): Promise<PartitionState> {
    const statement = this.#tables.statement('log_state', [of.topic, of.partition])
    const [row] = (await this.#tables.exist()) ? await this.#tables.run(statement) : []
    if (typeof row?.id !== 'number') throw noPartition(of)
    const { start, high, bytes, open } = row as unknown as PartitionRow
    const transactions = Object.entries(open).map(([hex, [transaction, offset]]) => ({
      producer: Buffer.from(hex, 'hex').toString(),
      transaction,
      offset,
    }))
    return { start, highWatermark: high, bytes, open: transactions.sort((a, b) => a.offset - b.offset) }
  }

  offsetAt(of: Partition, timeMs: number): Promise<number> {
    return this.#callOnPartition(of, 'log_offset_at', [timeMs])
  }

  async trim(of: Partition, offset: number, call: LogCall): Promise<void> {
    // The server answers whether it is done, or with the partition's end if the offset is past it.
    const step = async (): Promise<boolean> => {
      const reply = await this.#callOnPartition<boolean | number>(of, 'log_trim', [offset], call)
      if (typeof reply === 'number') throw pastEnd(of, offset, reply)
      return reply
    }
    for (let isDone = false; !isDone;) isDone = await call.change(step)
  }

  async applyRetention({ name, compact }: TopicSettings, call: LogCall): Promise<void> {
    for (let isDone: boolean | null = false; !isDone;) {
      isDone = await this.#tables.call<boolean | null>('log_expire', [name], call.signal)
      if (isDone === null) throw noTopic(name)
    }
    if (compact !== true || this.#tables.access.world.clock.monotonicMs() < this.#compactsFromMs) return
    // A large partition may take longer than the call waits.
    await compactTopic(this.#tables, name, this.closing)
  }

  async close(): Promise<void> {
    this.#closing.abort()
  }

  async #callOnPartition<Reply>(
    of: Partition,
    name: string,
    values: readonly unknown[],
    call?: LogCall,
  ): Promise<Reply> {
    const all = [of.topic, of.partition, ...values]
    const reply = (await this.#tables.exist()) ? await this.#tables.call(name, all, call?.signal) : null
    if (reply === null) throw noPartition(of)
    return reply as Reply
  }
}

/** In hexadecimal, any text fits any database encoding. */
function hexOf(text: string): string {
  return Buffer.from(text).toString('hex')
}
