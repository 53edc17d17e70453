import { isAlthingError, refusal } from '../../../../core/contracts/errors.ts'
import type { TopicSettings } from '../../../../core/contracts/log.ts'
import type { LogCall } from '../server-log/log-calls.ts'
import { otherPartitions } from '../server-log/log-server.ts'
import type { KafkaCluster, Metadata } from './kafka-cluster.ts'
import { isBrokerError, kafkaCodes } from './kafka-errors.ts'

const topicResource = 2
/** The source of a setting that was given to the topic itself. */
const ownSetting = 1
/** How long a broker waits for the others before it answers. */
const brokerWaitMs = 1_000

interface Configs {
  readonly resources: readonly {
    readonly resourceName: string
    readonly configEntries: readonly {
      readonly configName: string
      readonly configValue: string | null
      readonly configSource: number
    }[]
  }[]
}

/** Makes, lists, changes and removes topics. */
export class KafkaAdmin {
  readonly #cluster: KafkaCluster

  constructor(cluster: KafkaCluster) {
    this.#cluster = cluster
  }

  /** Resolves when each broker that answers knows the topic as it is now. */
  async create(topic: TopicSettings, call: LogCall): Promise<void> {
    const { name, partitions } = topic
    const wanted = configsOf(topic)
    const metadata = await this.#cluster.metadata([name])
    const found = partitionsIn(metadata)
    if (found > 0 && found !== partitions) throw otherPartitions(topic, found)
    if (found > 0) await this.#configure(name, wanted, metadata, call)
    else {
      const configEntries = entriesOf({ ...wanted, 'message.timestamp.type': 'LogAppendTime' })
      const replicationFactor = this.#cluster.options.replicas
      const topics = [{ topic: name, numPartitions: partitions, replicationFactor, configEntries }]
      await this.#change(metadata, 'CreateTopics', { topics, timeout: brokerWaitMs }, call).catch(
        (error: unknown) => {
          throw isBrokerError(error, kafkaCodes.topicExists) ? notYet(name) : error
        },
      )
    }
    await this.#expectEverywhere(name, partitions, metadata)
  }

  async list(): Promise<readonly TopicSettings[]> {
    // Kafka's own begin with an underscore.
    const topics = (await this.#cluster.metadata([])).topicMetadata.filter(({ topic }) =>
      /^[A-Za-z0-9]/.test(topic),
    )
    if (topics.length === 0) return []
    const configs = await this.#describe(topics.map(({ topic }) => topic))
    return topics.map(({ topic, partitionMetadata }) =>
      settingsOf(topic, partitionMetadata.length, valuesOf(configs, topic)),
    )
  }

  async remove(name: string, call: LogCall): Promise<void> {
    let metadata: Metadata
    try {
      metadata = await this.#cluster.topic(name)
      await this.#change(metadata, 'DeleteTopics', { topics: [name], timeout: brokerWaitMs }, call)
    } catch (error) {
      if (!isAlthingError(error, 'not-found') || call.outcome === 'none') throw error
      metadata = await this.#cluster.metadata([name])
    }
    await this.#expectEverywhere(name, 0, metadata)
  }

  /** The request replaces all settings of a topic, so those that others have given it are sent again. */
  async #configure(
    name: string,
    wanted: Record<string, string>,
    metadata: Metadata,
    call: LogCall,
  ): Promise<void> {
    const configs = await this.#describe([name])
    const present = valuesOf(configs, name)
    if (Object.entries(wanted).every(([key, value]) => present[key] === value)) return
    const configEntries = entriesOf({ ...valuesOf(configs, name, ownSetting), ...wanted })
    await this.#change(
      metadata,
      'AlterConfigs',
      { resources: [{ type: topicResource, name, configEntries }] },
      call,
    )
    // Brokers learn of it a moment later: the next attempt finds nothing left to change.
    throw notYet(name)
  }

  #describe(names: readonly string[]): Promise<Configs> {
    const resources = names.map((name) => ({ type: topicResource, name }))
    return this.#cluster.atAny((link) => link.ask('DescribeConfigs', { resources }))
  }

  async #change(
    { brokers, controllerId }: Metadata,
    api: string,
    fields: object,
    call: LogCall,
  ): Promise<void> {
    const controller = brokers.find(({ nodeId }) => nodeId === controllerId)
    if (controller === undefined) throw refusal('unavailable', 'Kafka has no controller')
    await this.#cluster.at(controller, (link) => call.change(() => link.ask(api, fields)))
  }

  async #expectEverywhere(name: string, partitions: number, { brokers }: Metadata): Promise<void> {
    const answers = await Promise.allSettled(brokers.map((broker) => this.#cluster.metadata([name], broker)))
    if (answers.some((each) => each.status === 'fulfilled' && partitionsIn(each.value) !== partitions))
      throw notYet(name)
  }
}

function notYet(name: string): Error {
  return refusal('unavailable', `not all brokers of Kafka know of the change to the topic '${name}' yet`)
}

function partitionsIn({ topicMetadata }: Metadata): number {
  return topicMetadata[0]?.partitionMetadata.length ?? 0
}

function configsOf({
  retentionMs = -1,
  retentionBytes = -1,
  compact,
}: TopicSettings): Record<string, string> {
  return {
    'retention.ms': String(retentionMs),
    'retention.bytes': String(retentionBytes),
    // Without `delete` a topic cannot be trimmed.
    'cleanup.policy': compact === true ? 'compact,delete' : 'delete',
  }
}

function settingsOf(
  name: string,
  partitions: number,
  values: Readonly<Record<string, string>>,
): TopicSettings {
  const policy = values['cleanup.policy'] ?? ''
  const limit = (key: string): number =>
    policy.includes('delete') ? Math.min(Number(values[key]), Number.MAX_SAFE_INTEGER) : -1
  const [retentionMs, retentionBytes] = [limit('retention.ms'), limit('retention.bytes')]
  return {
    name,
    partitions,
    ...(retentionMs > 0 && { retentionMs }),
    ...(retentionBytes > 0 && { retentionBytes }),
    ...(policy.includes('compact') && { compact: true }),
  }
}

function valuesOf({ resources }: Configs, topic: string, source?: number): Record<string, string> {
  const entries = resources.find(({ resourceName }) => resourceName === topic)?.configEntries ?? []
  return Object.fromEntries(
    entries.flatMap(({ configName, configValue, configSource }) =>
      configValue === null || configSource !== (source ?? configSource) ? [] : [[configName, configValue]],
    ),
  )
}

function entriesOf(values: Readonly<Record<string, string>>): readonly object[] {
  return Object.entries(values).map(([name, value]) => ({ name, value }))
}
