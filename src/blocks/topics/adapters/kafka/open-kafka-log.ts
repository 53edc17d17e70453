import { asAlthingError, withOutcome } from '../../../../core/contracts/errors.ts'
import type {
  AppendRequest,
  Log,
  LogCapabilities,
  NativeTransactions,
  Partition,
  PartitionState,
  ReadReply,
  ReadRequest,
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
import { loadKafkaLibrary } from './kafka-library.ts'
import type { KafkaLink } from './kafka-link.ts'
import { checkKafkaOptions, type KafkaLogOptions } from './kafka-options.ts'
import { KafkaProducers } from './kafka-producers.ts'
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

/** What `ListOffsets` takes in place of a time. */
const earliest = -2
const latest = -1

/**
 * Opens the topics of a Kafka cluster; see `docs/engines/kafka.md`. Rejects with `invalid-argument`, `not-found` (the package `kafkajs`), `unavailable` and `unauthenticated`.
 */
export async function openKafkaLog(world: World, options: KafkaLogOptions): Promise<Log> {
  const checked = checkKafkaOptions(options)
  const cluster = new KafkaCluster(world, await loadKafkaLibrary(), checked)
  const calls = new LogCalls(world, checked.timeoutMs, kafkaError)
  try {
    await calls.run('read', {}, () => cluster.atAny(() => Promise.resolve()))
  } catch (error) {
    cluster.close()
    throw withOutcome(asAlthingError(error), 'none')
  }
  return new ServerLog(calls, new KafkaTopics(calls, cluster))
}

class KafkaTopics implements LogServer {
  readonly capabilities = kafkaCapabilities
  readonly native: NativeTransactions
  readonly #cluster: KafkaCluster
  readonly #admin: KafkaAdmin
  readonly #producers: KafkaProducers

  constructor(calls: LogCalls, cluster: KafkaCluster) {
    const parts = { calls, cluster, capabilities: kafkaCapabilities }
    this.native = { writer: (group, of, options = {}) => KafkaWriter.open(parts, group, of, options) }
    this.#cluster = cluster
    this.#admin = new KafkaAdmin(cluster)
    this.#producers = new KafkaProducers(cluster)
  }

  create(topic: TopicSettings, call: LogCall): Promise<void> {
    return this.#admin.create(topic, call)
  }

  topics(): Promise<readonly TopicSettings[]> {
    return this.#admin.list()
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
        reply = await fetchRecords(this.#cluster.library, link, from, request)
      } catch (error) {
        if (!isBrokerError(error, kafkaCodes.offsetOutOfRange)) throw error
        const start = await offsetOf(link, from, earliest)
        if (offset < start) throw beforeStart(from, offset, start)
        reply = { records: [], next: offset, highWatermark: -1 }
      }
      if (reply.highWatermark >= offset) return reply
      // A new leader's high watermark may lag. It refuses this request until it has caught up.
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
      // The end first: a record that comes between the two questions must not be passed over.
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
      const topics = [{ topic: of.topic, partitions: [{ partition: of.partition, offset: String(offset) }] }]
      await call.change(() => link.ask('DeleteRecords', { topics }))
    })
  }

  close(): Promise<void> {
    this.#cluster.close()
    return Promise.resolve()
  }
}

async function offsetOf(link: KafkaLink, { topic, partition }: Partition, time: number): Promise<number> {
  const topics = [{ topic, partitions: [{ partition, timestamp: String(time) }] }]
  const { responses } = await link.ask<{ responses: [{ partitions: [{ offset: string }] }] }>('ListOffsets', {
    topics,
    isolationLevel: 0,
  })
  return Number(responses[0].partitions[0].offset)
}
