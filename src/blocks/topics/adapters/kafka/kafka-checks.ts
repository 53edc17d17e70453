import type { CheckServer, ServerCheck } from '../../../../engines/server-checks.ts'
import { KafkaAdmin, type TopicFacts } from './kafka-admin.ts'
import { checkKafkaOptions } from './kafka-options.ts'
import { connectKafka } from './kafka-topics.ts'

const maxNames = 5

const risks: readonly {
  readonly has: (topic: TopicFacts) => boolean
  readonly risk: string
  readonly advice: string
}[] = [
  {
    has: ({ partitions }) => partitions.some(({ replicaNodes }) => replicaNodes.length < 2),
    risk: 'one replica, so a power failure can lose acknowledged messages',
    advice:
      'run three brokers with default.replication.factor=3, and add replicas with kafka-reassign-partitions.sh',
  },
  {
    has: ({ partitions, configs }) =>
      configs?.['min.insync.replicas'] === '1' &&
      partitions.some(({ replicaNodes }) => replicaNodes.length > 1),
    risk: 'a single replica may acknowledge messages',
    advice: 'set min.insync.replicas=2, with three replicas',
  },
  {
    has: ({ configs }) => configs?.['unclean.leader.election.enable'] === 'true',
    risk: 'a replica that lacks acknowledged messages may become leader',
    advice: 'set unclean.leader.election.enable=false',
  },
  {
    has: ({ partitions }) =>
      partitions.some(
        ({ leaderId, isrNodes, replicaNodes }) => leaderId < 0 || isrNodes.length < replicaNodes.length,
      ),
    risk: 'replicas are offline or behind',
    advice: 'start the missing brokers; kafka-topics.sh --describe names them',
  },
  {
    has: ({ configs }) => configs === undefined,
    risk: 'this login cannot read the settings, so they are not checked',
    advice: 'allow DescribeConfigs on the topics that you use',
  },
]

/** Checks the topics that the login can see for unsafe settings, for `althing doctor`. It changes nothing. */
export const plugin: CheckServer = async (url, world) => {
  const options = checkKafkaOptions({ url })
  const { calls, cluster } = await connectKafka(world, options)
  try {
    const topics = await calls.run('read', {}, () => new KafkaAdmin(cluster).facts(null))
    const summary =
      'this Kafka cluster is safe for topics and stream jobs: pass it to open() as the `log` option'
    const checks: ServerCheck[] = [{ severity: 'ok', message: summary }]
    for (const { has, risk, advice } of risks) {
      const names = topics
        .filter(has)
        .map(({ name }) => name)
        .toSorted()
      const more = names.length > maxNames ? ` and ${names.length - maxNames} more` : ''
      const message = `${risk}: ${names.slice(0, maxNames).join(', ')}${more}`
      if (names.length > 0) checks.push({ severity: 'warning', message, advice })
    }
    if (options.sasl?.mechanism === 'plain' && options.ssl === null)
      checks.push({
        severity: 'warning',
        message: 'the password is sent unencrypted',
        advice: 'use kafkas://',
      })
    return checks
  } finally {
    cluster.close()
  }
}
