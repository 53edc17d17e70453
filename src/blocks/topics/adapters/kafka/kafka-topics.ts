// Topics on Kafka. `KafkaTopics` makes one attempt at each call, and `ServerLog` adds validation and retries.
import { asAlthingError, ifError, withOutcome } from '../../../../core/contracts/errors.ts'
import type {
  AppendRequest,
  Log,
  LogCapabilities,
  NativeTransactions,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
  SharedTopics,
  TopicSettings,
} from '../../../../core/contracts/log.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { type LogCall, LogCalls } from '../server-log/log-calls.ts'
import { beforeStart, type LogServer, pastEnd } from '../server-log/log-server.ts'
import { ServerLog } from '../server-log/server-log.ts'
import { KafkaAdmin } from './kafka-admin.ts'
import { KafkaCluster } from './kafka-cluster.ts'
import { isBrokerError, kafkaCodes, kafkaError } from './kafka-errors.ts'
import { fetchRecords } from './kafka-fetch.ts'
import { KafkaLag } from './kafka-lag.ts'
import type { KafkaLink } from './kafka-link.ts'
import { kafkaNotes } from './kafka-notes.ts'
import type { CheckedKafkaOptions } from './kafka-options.ts'
import { KafkaProducers } from './kafka-producers.ts'
import { requests } from './kafka-requests.ts'
import { KafkaWriter } from './kafka-writer.ts'

export const kafkaCapabilities: LogCapabilities = {
  durability: 'buffered',
  idempotence: true,
  fencing: false,
  transactions: 'native',
  compaction: true,
  retentionBySize: true,
  restoresOffsets: false,
  similarNames: false,
}

/** Special times for `ListOffsets`. */
const earliest = -2
const latest = -1

export async function openKafkaTopics(world: World, options: CheckedKafkaOptions): Promise<Log> {
  const { calls, cluster } = await connectKafka(world, options)
  return new ServerLog(calls, new KafkaTopics(calls, cluster))
}

export async function connectKafka(
  world: World,
  options: CheckedKafkaOptions,
): Promise<{ readonly calls: LogCalls; readonly cluster: KafkaCluster }> {
  const cluster = new KafkaCluster(world, options)
  const calls = new LogCalls(world, options.timeoutMs, kafkaError)
  try {
    await calls.run('read', {}, () => cluster.atAny(() => Promise.resolve()))
  } catch (error) {
    cluster.close()
    throw withOutcome(asAlthingError(error), 'none')
  }
  return { calls, cluster }
}

class KafkaTopics implements LogServer {
  readonly capabilities = kafkaCapabilities
  readonly native: NativeTransactions
  readonly shared: SharedTopics
  readonly #lag: KafkaLag
  readonly #cluster: KafkaCluster
  readonly #admin: KafkaAdmin
  readonly #producers: KafkaProducers

  constructor(calls: LogCalls, cluster: KafkaCluster) {
    const parts = { calls, cluster, capabilities: kafkaCapabilities }
    this.native = { writer: (group, of, options = {}) => KafkaWriter.open(parts, group, of, options) }
    this.#cluster = cluster
    this.#admin = new KafkaAdmin(cluster)
    this.#producers = new KafkaProducers(cluster)
    this.#lag = new KafkaLag(calls.world, cluster)
    this.shared = {
      // Kafka takes `broker.session.timeout.ms`, 9 s by default, to notice a dead broker.
      appendTimeoutMs: Math.max(30_000, calls.timeoutMs),
      topic: (name, options = {}) =>
        calls
          .run('read', options, () => this.#admin.list(name))
          .then(([topic]) => topic, ifError('not-found')),
      partitions: async (names, options = {}) => {
        const { topics } = await calls.run('read', options, () => cluster.metadata([...names]))
        return new Map(topics.map(({ name, partitions }) => [name, partitions.length]))
      },
      notes: (id) => kafkaNotes(calls, cluster, id),
      showOffset: (group, of, offset) => this.#lag.show(group, of, offset),
    }
  }

  create(topic: TopicSettings, call: LogCall): Promise<void> {
    return this.#admin.create(topic, call)
  }

  topics(): Promise<readonly TopicSettings[]> {
    return this.#admin.list(null)
  }

  remove(topic: string, call: LogCall): Promise<void> {
    return this.#admin.remove(topic, call)
  }

  append(to: Partition, request: AppendRequest, call: LogCall): Promise<number> {
    return this.#producers.append(to, request, call)
  }

  read(from: Partition, request: Required<ReadRequest>): Promise<ReadReply> {
    const { offset } = request
    return this.#cluster.atLeader(from, async (link) => {
      let reply: ReadReply
      try {
        reply = await fetchRecords(link, from, request)
      } catch (error) {
        if (!isBrokerError(error, kafkaCodes.offsetOutOfRange)) throw error
        const start = await offsetOf(link, from, earliest)
        if (offset < start) throw beforeStart(from, offset, start)
        reply = { records: [], next: offset, highWatermark: -1 }
      }
      if (reply.highWatermark >= offset) return reply
      // The offset may be past the end, or a new leader's high watermark may lag. This request fails until it is right.
      const highWatermark = await offsetOf(link, from, latest)
      if (offset > highWatermark) throw pastEnd(from, offset, highWatermark)
      return { ...reply, highWatermark }
    })
  }

  state(of: Partition): Promise<PartitionState> {
    return this.#cluster.atLeader(of, async (link, { host, port }) => ({
      start: await offsetOf(link, of, earliest),
      highWatermark: await offsetOf(link, of, latest),
      leader: `${host}:${port}`,
      open: [],
    }))
  }

  offsetAt(of: Partition, timeMs: number): Promise<number> {
    return this.#cluster.atLeader(of, async (link) => {
      // Read the end first, so that a record which arrives between the two requests is not skipped.
      const end = await offsetOf(link, of, latest)
      const offset = await offsetOf(link, of, timeMs)
      return offset < 0 ? end : offset
    })
  }

  trim(of: Partition, offset: number, call: LogCall): Promise<void> {
    return this.#cluster.atLeader(of, async (link) => {
      const end = await offsetOf(link, of, latest)
      if (offset > end) throw pastEnd(of, offset, end)
      if (offset <= (await offsetOf(link, of, earliest))) return
      const topics = [
        { name: of.topic, partitions: [{ partitionIndex: of.partition, offset: BigInt(offset) }] },
      ]
      await call.change(() =>
        link.ask(requests.deleteRecords, topics, Math.ceil(this.#cluster.options.timeoutMs / 2)),
      )
    })
  }

  async close(): Promise<void> {
    await this.#lag.close()
    this.#cluster.close()
  }
}

async function offsetOf(link: KafkaLink, { topic, partition }: Partition, time: number): Promise<number> {
  const partitions = [{ partitionIndex: partition, currentLeaderEpoch: -1, timestamp: BigInt(time) }]
  const { topics } = await link.ask(requests.listOffsets, -1, 0, [{ name: topic, partitions }])
  return Number(topics[0]?.partitions[0]?.offset)
}
