import { asBuffer } from '../../../../core/base/bytes.ts'
import { BinaryWriter } from '../../../../core/contracts/binary.ts'
import { type AlthingError, refusal, withOutcome } from '../../../../core/contracts/errors.ts'
import {
  type AppendRequest,
  type Log,
  type LogCapabilities,
  logLimits,
  type LogRecord,
  type Partition,
  type PartitionState,
  type ReadReply,
  type ReadRequest,
  type TopicSettings,
} from '../../../../core/contracts/log.ts'
import { readBatch, writeBatch } from '../../model/batch.ts'
import { type LogCall, LogCalls } from '../server-log/log-calls.ts'
import {
  beforeStart,
  keyOf,
  type LogServer,
  nameOf,
  noPartition,
  noTopic,
  otherPartitions,
  pastEnd,
} from '../server-log/log-server.ts'
import { ServerLog } from '../server-log/server-log.ts'
import { WaitingReads } from '../server-log/waiting-reads.ts'
import type { RedisArgument } from '../../../../engines/redis/library.ts'
import type { RedisConnection } from '../../../../engines/redis/redis-connection.ts'
import { hasDoneNothing, redisError } from '../../../../engines/redis/redis-errors.ts'
import type { Script } from '../../../../engines/redis/script.ts'
import { Channels } from '../../../../engines/redis/channels.ts'
import { topicScripts } from './topic-scripts.ts'
import type { RedisTopicsOptions } from '../../../../engines/engine-adapters.ts'

/** The log of topics beside a store in Redis. */
export function redisLog(options: RedisTopicsOptions): Log {
  const translate = (error: unknown): AlthingError =>
    withOutcome(redisError(error), hasDoneNothing(error) ? 'none' : 'unknown')
  return new ServerLog(
    new LogCalls(options.world, options.timeoutMs, translate, options.healthSlot),
    new RedisTopics(options),
  )
}

/** Turns a script's refusal, given as a word and two numbers, into an error. */
type Refusals = (word: string, first: number, second: number) => AlthingError

/** A Redis stream for each partition; see `topic-scripts.ts`. */
class RedisTopics implements LogServer {
  readonly capabilities: LogCapabilities
  readonly #connection: RedisConnection
  readonly #waiting: WaitingReads
  readonly #channels: Channels
  /** The channels of the partitions on which a read has waited. */
  readonly #subscribed = new Set<string>()
  readonly #topicsKey: string

  constructor({ world, factory, connection, durability }: RedisTopicsOptions) {
    this.capabilities = {
      durability,
      idempotence: true,
      fencing: true,
      transactions: 'none',
      compaction: false,
      retentionBySize: true,
      restoresOffsets: true,
    }
    this.#connection = connection
    this.#waiting = new WaitingReads(world)
    this.#channels = new Channels(world, factory)
    this.#topicsKey = `{${connection.name}}:topics`
  }

  continuity(): string {
    return String(this.#connection.connectCount)
  }

  async create(topic: TopicSettings, call: LogCall): Promise<void> {
    const keys = partitionsOf(topic.name, topic.partitions).map((each) => this.#streamOf(each))
    const args = [topic.name, JSON.stringify(topic)]
    await this.#run(topicScripts.create, keys, args, (_, found) => otherPartitions(topic, found), call)
  }

  async topics(): Promise<readonly TopicSettings[]> {
    const [all] = await this.#run(topicScripts.topics, [], [], unexpected)
    return (all as Buffer[]).map((text) => JSON.parse(text.toString()) as TopicSettings)
  }

  async remove(topic: string, call: LogCall): Promise<void> {
    const keys = partitionsOf(topic, logLimits.maxPartitions).flatMap((each) => this.#keysOf(each))
    await this.#run(topicScripts.remove, keys, [topic], () => noTopic(topic), call)
  }

  async append(to: Partition, request: AppendRequest, call: LogCall): Promise<number> {
    const { records, compression = 'none', producer, original } = request
    const writer = new BinaryWriter(4_096)
    writeBatch(writer, records, compression)
    const args = [
      ...[this.#streamOf(to), records.length, asBuffer(writer.finish())],
      ...[producer?.id ?? '', producer?.epoch ?? 0, producer?.sequence ?? 0],
      ...[original?.offset ?? '', original?.timeMs ?? 0],
    ]
    const refusals: Refusals = (word, first, second) => {
      const conflict = `${nameOf(to)} is at offset ${first}, so a message cannot be restored at the earlier offset ${original?.offset}`
      const stale = `the append is stale (out of order, or from a replaced producer): this producer already wrote to ${nameOf(to)} with epoch ${first} and sequence ${second}`
      return word === 'conflict' ? refusal('conflict', conflict) : refusal('stale-token', stale)
    }
    return numberOf((await this.#runOnPartition(to, topicScripts.append, args, refusals, call))[0])
  }

  read(from: Partition, request: Required<ReadRequest>, { signal }: LogCall): Promise<ReadReply> {
    const { offset, bytesMax, waitMs } = request
    const channel = this.#streamOf(from)
    const refusals: Refusals = (word, bound) =>
      (word === 'compacted' ? beforeStart : pastEnd)(from, offset, bound)
    return this.#waiting.read(channel, request, signal, async () => {
      const reply = await this.#runOnPartition(from, topicScripts.read, [offset, bytesMax], refusals)
      // Each batch is three items: its offset, its time and its records.
      const [next, end, ...batches] = reply
      if (waitMs > 0 && batches.length === 0 && !this.#subscribed.has(channel)) {
        this.#subscribed.add(channel)
        this.#channels.listen(channel, () => this.#waiting.wake(channel))
      }
      const records: LogRecord[] = []
      for (let at = 0; at < batches.length; at += 3) {
        const place = { offset: numberOf(batches[at]), timeMs: numberOf(batches[at + 1]) }
        readBatch(batches[at + 2] as Buffer, place, offset, records)
      }
      return { records, next: numberOf(next), highWatermark: numberOf(end) }
    })
  }

  async state(of: Partition): Promise<PartitionState> {
    const [start, end, bytes] = await this.#runOnPartition(of, topicScripts.state, [])
    return { start: numberOf(start), highWatermark: numberOf(end), bytes: numberOf(bytes), open: [] }
  }

  async offsetAt(of: Partition, timeMs: number): Promise<number> {
    return numberOf((await this.#runOnPartition(of, topicScripts.offsetAt, [timeMs]))[0])
  }

  async trim(of: Partition, offset: number, call: LogCall): Promise<void> {
    await this.#runOnPartition(of, topicScripts.trim, [offset], (_, end) => pastEnd(of, offset, end), call)
  }

  async applyRetention({ name, partitions }: TopicSettings, call: LogCall): Promise<void> {
    for (const each of partitionsOf(name, partitions))
      await this.#runOnPartition(each, topicScripts.retain, [], unexpected, call)
  }

  close(): Promise<void> {
    this.#channels.close()
    return this.#connection.close()
  }

  #runOnPartition(
    at: Partition,
    script: Script,
    args: readonly (RedisArgument | number)[],
    refusals: Refusals = unexpected,
    call?: LogCall,
  ): Promise<readonly unknown[]> {
    const all = [at.topic, at.partition, ...args].map((each) =>
      typeof each === 'number' ? String(each) : each,
    )
    const refused: Refusals = (word, ...numbers) =>
      word === 'not-found' ? noPartition(at) : refusals(word, ...numbers)
    return this.#run(script, this.#keysOf(at), all, refused, call)
  }

  /** Runs a script, and returns its reply without the leading 'ok'. Pass `call` if the script changes something. */
  async #run(
    script: Script,
    keys: readonly string[],
    args: readonly RedisArgument[],
    refusals: Refusals,
    call?: LogCall,
  ): Promise<readonly unknown[]> {
    const link = await this.#connection.link()
    const send = async (): Promise<readonly unknown[]> => {
      const [word, ...rest] = (await link.run(script, [this.#topicsKey, ...keys], args)) as unknown[]
      if (String(word) !== 'ok') throw refusals(String(word), numberOf(rest[0]), numberOf(rest[1]))
      return rest
    }
    return await (call === undefined ? send() : call.change(send))
  }

  /** The key of a partition's stream, and the channel on which its appends are announced. No topic name has a colon. */
  #streamOf(of: Partition): string {
    return `${this.#topicsKey}:${keyOf(of)}`
  }

  #keysOf(of: Partition): readonly string[] {
    const stream = this.#streamOf(of)
    return [stream, `${stream}:state`, `${stream}:stamps`, `${stream}:seen`]
  }
}

function partitionsOf(topic: string, length: number): readonly Partition[] {
  return Array.from({ length }, (_, partition) => ({ topic, partition }))
}

function numberOf(digits: unknown): number {
  return Number(String(digits))
}

function unexpected(word: string): AlthingError {
  return refusal('internal', `a Redis topic script returned the unexpected reply '${word}'`)
}
