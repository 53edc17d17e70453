// Stores small notes about topics in Kafka, by which a store recognises its log (see `log-pairing.ts`). A note is the
// metadata of a group's committed offset. The offset is -1, which Kafka's tools do not count as lag.
import type { LogNotes } from '../../../../core/contracts/log.ts'
import type { LogCalls } from '../server-log/log-calls.ts'
import type { KafkaCluster } from './kafka-cluster.ts'
import { isBrokerError, kafkaCodes } from './kafka-errors.ts'
import type { KafkaLink } from './kafka-link.ts'
import { requests } from './kafka-requests.ts'

export function kafkaNotes(calls: LogCalls, cluster: KafkaCluster, id: string): LogNotes {
  const groupId = `althing-store-${id}`
  const ask = <T>(work: (link: KafkaLink) => Promise<T>) =>
    calls.run('read', {}, () =>
      cluster.atCoordinator('group', groupId, work).catch((error: unknown) => {
        if (!isBrokerError(error, kafkaCodes.unknownGroup, kafkaCodes.unknownTopic)) throw error
      }),
    )
  return {
    async serverNames() {
      const { brokers } = await calls.run('read', {}, () => cluster.metadata([]))
      return brokers.map(({ host, port }) => `${host}:${port}`)
    },
    identity: async () => (await calls.run('read', {}, () => cluster.metadata([]))).clusterId ?? undefined,
    async read() {
      const reply = await ask((link) => link.ask(requests.offsetFetch, [{ groupId, topics: null }], false))
      return new Map(reply?.topics.map(({ name, partitions }) => [name, partitions[0]?.metadata ?? '']))
    },
    async write(names, committedMetadata) {
      const partition = { partitionIndex: 0, committedOffset: -1n, committedLeaderEpoch: -1 }
      const topics = names.map((name) => ({ name, partitions: [{ ...partition, committedMetadata }] }))
      await ask((link) => link.ask(requests.offsetCommit, groupId, -1, '', null, topics))
    },
  }
}
