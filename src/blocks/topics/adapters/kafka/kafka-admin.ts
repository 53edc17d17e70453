import { isAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { TopicSettings } from '../../../../core/contracts/log.ts'
import type { LogCall } from '../server-log/log-calls.ts'
import { otherPartitions } from '../server-log/log-server.ts'
import type { KafkaCluster, Metadata } from './kafka-cluster.ts'
import { brokerError, isBrokerError, kafkaCodes } from './kafka-errors.ts'
import type { KafkaLink } from './kafka-link.ts'
import { requests } from './kafka-requests.ts'

// Kafka's codes for a config resource that is a topic, the operation SET, and a partition's first offset.
const topicResource = 2
const setConfig = 0
const earliest = -2n
const configurationKeys = [
  ...['retention.ms', 'retention.bytes', 'cleanup.policy'],
  ...['min.insync.replicas', 'unclean.leader.election.enable'],
]

type Configs = Readonly<Record<string, string | null | undefined>>

export interface TopicFacts extends Pick<Metadata['topics'][number], 'name' | 'partitions'> {
  /** The topic's settings. Absent without the permission DescribeConfigs, which Read and Write do not imply. */
  readonly configs: Configs | undefined
}

/** Creates, lists, changes and removes topics in Kafka. */
export class KafkaAdmin {
  readonly #cluster: KafkaCluster
  /** How long a broker waits for the controller. */
  readonly #waitMs: number

  constructor(cluster: KafkaCluster) {
    this.#cluster = cluster
    this.#waitMs = Math.ceil(cluster.options.timeoutMs / 2)
  }

  /** Resolves when each reachable broker knows the topic's current settings, and serves its partitions. */
  async create(topic: TopicSettings, call: LogCall): Promise<void> {
    const { name, partitions } = topic
    const wantedConfigs = configsOf(topic)
    const metadata = await this.#cluster.metadata([name])
    const existingCount = partitionsIn(metadata)
    if (existingCount > 0 && existingCount !== partitions) throw otherPartitions(topic, existingCount)
    if (existingCount > 0) await this.#configure(name, wantedConfigs, metadata, call)
    else {
      const configs = entriesOf({ ...wantedConfigs, 'message.timestamp.type': 'LogAppendTime' })
      const replicationFactor = this.#cluster.options.replicas
      const topics = [{ name, numPartitions: partitions, replicationFactor, assignments: [], configs }]
      await this.#change(metadata, call, (link) =>
        link.ask(requests.createTopics, topics, this.#waitMs, false),
      ).catch((error: unknown) => {
        throw isBrokerError(error, kafkaCodes.topicExists) ? notYetPropagated(name) : error
      })
    }
    await this.#expectEverywhere(name, partitions, metadata)
  }

  /** The settings of one topic, or with `null`, of all that the login can see. */
  async list(name: string | null): Promise<readonly TopicSettings[]> {
    return (await this.facts(name)).map(settingsOf)
  }

  async facts(only: string | null): Promise<TopicFacts[]> {
    const metadata = await (only === null ? this.#cluster.metadata(null) : this.#cluster.topic(only))
    // Kafka's internal topics begin with an underscore.
    const topics = metadata.topics.filter(({ name }) => /^[A-Za-z0-9]/.test(name))
    if (topics.length === 0) return []
    const resources = topics.map(
      ({ name }) => ({ resourceType: topicResource, resourceName: name, configurationKeys }) as const,
    )
    const { results } = await this.#cluster.atAny((link) =>
      link.askEach(requests.describeConfigs, resources, false),
    )
    const described = new Map(results.map((each) => [each.resourceName, each]))
    return topics.flatMap(({ name, partitions }): TopicFacts[] => {
      const { errorCode = 0, errorMessage, configs = [] } = described.get(name) ?? {}
      if (errorCode === kafkaCodes.topicDenied) return [{ name, partitions, configs: undefined }]
      // The topic was deleted between the two requests.
      if (errorCode === kafkaCodes.unknownTopic && only === null) return []
      if (errorCode !== 0) throw brokerError(errorCode, errorMessage)
      return [
        { name, partitions, configs: Object.fromEntries(configs.map((each) => [each.name, each.value])) },
      ]
    })
  }

  async remove(name: string, call: LogCall): Promise<void> {
    let metadata: Metadata
    try {
      metadata = await this.#cluster.topic(name)
      await this.#change(metadata, call, (link) => link.ask(requests.deleteTopics, [{ name }], this.#waitMs))
    } catch (error) {
      if (!isAlthingError(error, 'not-found') || call.outcome === 'none') throw error
      metadata = await this.#cluster.metadata([name])
    }
    await this.#expectEverywhere(name, 0, metadata)
  }

  async #configure(
    name: string,
    wantedConfigs: Record<string, string>,
    metadata: Metadata,
    call: LogCall,
  ): Promise<void> {
    const [present] = await this.facts(name)
    const configs = entriesOf(wantedConfigs)
      .filter((each) => present?.configs?.[each.name] !== each.value)
      .map((each) => ({ ...each, configOperation: setConfig }) as const)
    if (configs.length === 0) return
    await this.#change(metadata, call, (link) =>
      link.ask(requests.alterConfigs, [{ resourceType: topicResource, resourceName: name, configs }], false),
    )
    // Brokers learn of the change a moment later. This error causes retries, until nothing is left to change.
    throw notYetPropagated(name)
  }

  async #change(
    { brokers, controllerId }: Metadata,
    call: LogCall,
    send: (link: KafkaLink) => Promise<unknown>,
  ): Promise<void> {
    const controller = brokers.find(({ nodeId }) => nodeId === controllerId)
    if (controller === undefined) throw refusal('unavailable', 'Kafka has no controller')
    await this.#cluster.at(controller, (link) => call.change(() => send(link)))
  }

  async #expectEverywhere(name: string, partitions: number, { brokers }: Metadata): Promise<void> {
    const answers = await Promise.allSettled(brokers.map((broker) => this.#isReady(broker, name, partitions)))
    if (answers.some((each) => each.status === 'fulfilled' && !each.value)) throw notYetPropagated(name)
  }

  /** Whether the broker lists `count` partitions, and serves those that it leads. It lists them before that. */
  async #isReady(broker: Metadata['brokers'][number], name: string, count: number): Promise<boolean> {
    const metadata = await this.#cluster.metadata([name], broker)
    if (partitionsIn(metadata) !== count) return false
    const partitions = (metadata.topics[0]?.partitions ?? [])
      .filter(({ leaderId }) => leaderId === broker.nodeId)
      .map(({ partitionIndex }) => ({ partitionIndex, currentLeaderEpoch: -1, timestamp: earliest }))
    if (partitions.length === 0) return true
    const { topics } = await this.#cluster.at(broker, (link) =>
      link.askEach(requests.listOffsets, -1, 0, [{ name, partitions }]),
    )
    return !topics[0]?.partitions.some(({ errorCode }) => errorCode === kafkaCodes.notLeader)
  }
}

function notYetPropagated(name: string): Error {
  return refusal('unavailable', `the change to topic '${name}' has not reached all Kafka brokers yet`)
}

function partitionsIn({ topics }: Metadata): number {
  return topics[0]?.partitions.length ?? 0
}

function configsOf(settings: TopicSettings): Record<string, string> {
  const { retentionMs = -1, retentionBytes = -1, compact } = settings
  return {
    'retention.ms': String(retentionMs),
    'retention.bytes': String(retentionBytes),
    // Without `delete`, a topic cannot be trimmed.
    'cleanup.policy': compact === true ? 'compact,delete' : 'delete',
  }
}

function settingsOf({ name, partitions, configs: values = {} }: TopicFacts): TopicSettings {
  const policy = values['cleanup.policy'] ?? ''
  const limit = (key: string): number =>
    policy.includes('delete') ? Math.min(Number(values[key]), Number.MAX_SAFE_INTEGER) : -1
  const retentionMs = limit('retention.ms')
  const retentionBytes = limit('retention.bytes')
  return {
    name,
    partitions: partitions.length,
    ...(retentionMs > 0 && { retentionMs }),
    ...(retentionBytes > 0 && { retentionBytes }),
    ...(policy.includes('compact') && { compact: true }),
  }
}

function entriesOf(values: Readonly<Record<string, string>>): { name: string; value: string }[] {
  return Object.entries(values).map(([name, value]) => ({ name, value }))
}
