/** The engines, for programs that put them together by themselves; `open` of the main entry does it by URL. */
export { ClusterNode } from '../../../cluster/node/cluster-node.ts'
export type { ClusterNodeOptions } from '../../../cluster/node/cluster-node-options.ts'
export type { ClusterStoreOptions } from '../../../engines/cluster/cluster-store.ts'
export { openClusterNode } from '../../open-node.ts'
export {
  migratePostgres,
  openNatsStore,
  openPostgresStore,
  openRedisStore,
  postgresMigrationSql,
} from '../../open-outside-stores.ts'
export { type ClusterStore, openClusterStore, openLocalStore } from '../../open-stores.ts'
export { NodeClient } from '../../../cluster/client/node-client.ts'
export type { GroupStatus, MemberStatus, NodeStatus } from '../../../cluster/node/node-status.ts'
export type { EtcdUser } from '../../../engines/etcd/authentication.ts'
export type { EtcdTls } from '../../../engines/etcd/endpoints.ts'
export { type EtcdStore, type EtcdStoreOptions, openEtcdStore } from '../../../engines/etcd/etcd-store.ts'
export type { KafkaLogOptions } from '../../topics/adapters/kafka/kafka-options.ts'
export { openKafkaLog } from '../../topics/adapters/kafka/open-kafka-log.ts'
export { LocalStore, type LocalStoreOptions } from '../../../engines/local/local-store.ts'
export type { PostgresStore, PostgresStoreOptions } from '../../../engines/postgres/open-postgres-store.ts'
export { type DeclaredSetUp, declaredSetUps } from '../../../engines/declared-set-ups.ts'
export type { PostgresClient, PostgresConfig, PostgresPool } from '../../../engines/postgres/library.ts'
export type { RedisClient, RedisOptions } from '../../../engines/redis/library.ts'
export type { RedisStore, RedisStoreOptions } from '../../../engines/redis/open-redis-store.ts'
export type { NatsStore, NatsStoreOptions } from '../../../engines/nats/open-nats-store.ts'
export type { NatsConnection, NatsConnectionOptions } from '../../../engines/nats/nats-library.ts'
