import { untilTickMs } from '../../../core/contracts/beat.ts'
import { asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type {
  AppendReply,
  AppendRequest,
  Log,
  LogCapabilities,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
  TopicSettings,
  TransactionMarker,
} from '../../../core/contracts/log.ts'
import {
  checkAppend,
  checkMarker,
  checkPartition,
  checkRead,
  checkTopic,
  checkTopicName,
} from '../../../core/contracts/log-arguments.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { World } from '../../../core/contracts/world.ts'
import { encodeAppend, encodeMarker, encodeTrim } from '../model/commands.ts'
import { maxReadWaitMs } from '../server/log/partition-readers.ts'
import { decodeOffset, decodeReadReply, decodeState, encodeQuery, type Query } from '../server/log/queries.ts'

export interface PartitionCall extends CallOptions {
  /** A `'change'` is idempotent. A `'change-once'` must not be sent again if it may have arrived. */
  readonly kind: 'read' | 'change' | 'change-once'
  /** How long the partition may wait on purpose. The timeout is added to it. */
  readonly waitMs?: number
}

/** The connection to the built-in topics, in this process or over the network. Arguments are already validated. */
export interface TopicLink extends Pick<Log, 'create' | 'topics' | 'remove' | 'close'> {
  /** Sends an encoded request to `PartitionHost.ask` on the partition's leader. */
  ask(partition: Partition, request: Uint8Array, call: PartitionCall): Promise<Uint8Array>
}

/** With this many fire-and-forget appends in flight, the next one waits for its answer. */
const maxUnawaited = 64

export function builtInCapabilities(durability: LogCapabilities['durability']): LogCapabilities {
  return {
    durability,
    idempotence: true,
    fencing: true,
    transactions: 'markers',
    compaction: true,
    retentionBySize: true,
    restoresOffsets: true,
  }
}

/** {@link Log} on the built-in engines. Records are packed into batches, and unpacked, on the client's side. */
export class BuiltInLog implements Log {
  readonly capabilities: LogCapabilities
  readonly #world: World
  readonly #link: TopicLink
  #unawaitedCount = 0
  #isClosed = false

  constructor(world: World, link: TopicLink, durability: LogCapabilities['durability']) {
    this.#world = world
    this.#link = link
    this.capabilities = builtInCapabilities(durability)
  }

  async create(topic: TopicSettings, options: CallOptions = {}): Promise<void> {
    await this.#openLink.create(checkTopic(topic, this.capabilities), options)
  }

  async topics(options: CallOptions = {}): Promise<readonly TopicSettings[]> {
    return await this.#openLink.topics(options)
  }

  async remove(topic: string, options: CallOptions = {}): Promise<void> {
    await this.#openLink.remove(checkTopicName(topic), options)
  }

  async append(to: Partition, request: AppendRequest, options: CallOptions = {}): Promise<AppendReply> {
    checkAppend(request, this.capabilities)
    const kind = request.producer === undefined ? 'change-once' : 'change'
    const answer = this.#ask(to, encodeAppend(request), { ...options, kind })
    if (request.acks === 'none' && this.#unawaitedCount < maxUnawaited && options.signal?.aborted !== true) {
      this.#finishInBackground(answer)
      return {}
    }
    const offset = decodeOffset(await answer)
    return offset === undefined ? {} : { offset }
  }

  async read(from: Partition, request: ReadRequest, options: CallOptions = {}): Promise<ReadReply> {
    const { offset, bytesMax, waitMs: wantedMs } = checkRead(request)
    const waitMs = Math.min(wantedMs, maxReadWaitMs)
    const query = encodeQuery({ type: 'read', offset, bytesMax, waitMs })
    return decodeReadReply(await this.#ask(from, query, { ...options, kind: 'read', waitMs }), offset)
  }

  /** Idle readers renew their reads together. */
  idleWaitMs(): number {
    return Math.ceil(untilTickMs(this.#world.clock, maxReadWaitMs))
  }

  async state(of: Partition, options: CallOptions = {}): Promise<PartitionState> {
    return decodeState(await this.#query(of, { type: 'state' }, options))
  }

  async offsetAt(of: Partition, timeMs: number, options: CallOptions = {}): Promise<number> {
    wholeNumber('timeMs', timeMs, 0)
    return decodeOffset(await this.#query(of, { type: 'offsetAt', timeMs }, options)) as number
  }

  async trim(of: Partition, offset: number, options: CallOptions = {}): Promise<void> {
    wholeNumber('offset', offset, 0)
    await this.#ask(of, encodeTrim(offset), { ...options, kind: 'change' })
  }

  async endTransaction(of: Partition, marker: TransactionMarker, options: CallOptions = {}): Promise<void> {
    checkMarker(marker)
    await this.#ask(of, encodeMarker(marker), { ...options, kind: 'change' })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#link.close()
  }

  get #openLink(): TopicLink {
    if (this.#isClosed) throw refusal('closed', 'the topic client has been closed')
    return this.#link
  }

  #query(of: Partition, query: Query, options: CallOptions): Promise<Uint8Array> {
    return this.#ask(of, encodeQuery(query), { ...options, kind: 'read' })
  }

  #ask(partition: Partition, request: Uint8Array, call: PartitionCall): Promise<Uint8Array> {
    checkPartition(partition)
    return this.#openLink.ask(partition, request, call)
  }

  #finishInBackground(answer: Promise<unknown>): void {
    this.#unawaitedCount++
    answer
      .catch((error: unknown) => {
        const reason = asAlthingError(error).message
        const message = 'a fire-and-forget append to a topic failed; its messages may be lost'
        this.#world.logger.log('debug', message, { reason })
      })
      .finally(() => this.#unawaitedCount--)
  }
}
