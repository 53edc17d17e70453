import type { Blobs } from '../core/contracts/blobs.ts'
import type { AlthingError } from '../core/contracts/errors.ts'
import type { JobStore } from '../core/contracts/job-store.ts'
import type { Log, LogCapabilities } from '../core/contracts/log.ts'
import type { NewShards } from '../core/contracts/shards.ts'
import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'
import type { ClientAdapters } from '../cluster/client/client-adapters.ts'
import type { ClusterStoreOptions } from '../cluster/client/cluster-client.ts'
import type { GroupShellOptions } from '../cluster/replication/group-shell-options.ts'
import type { NodeStorage } from '../cluster/storage/node-storage.ts'
import type { LocalStore, LocalStoreOptions } from './local/local-store.ts'
import type { JetStreamClient, JetStreamManager, NatsConnection } from './nats/nats-library.ts'
import type { MigrationSeries } from './postgres/migration-sql.ts'
import type { PostgresAccess } from './postgres/open-postgres-store.ts'
import type { ClientFactory } from './redis/library.ts'
import type { Place } from './redis/place.ts'
import type { RedisConnection } from './redis/redis-connection.ts'
import type { PartitionOptions } from '../cluster/storage/storage.ts'
import type { ReserveShare } from '../core/contracts/store-reserve.ts'
import type { HealthSlot } from '../core/contracts/store-health.ts'

/** The blocks' storage on each engine, passed in because engines know no block. Each loads its code on first use. */
export interface EngineAdapters<Link = unknown> extends ClientAdapters<Link> {
  localLog?(options: LocalTopicsOptions): Promise<LocalLogs>
  /** Called once per store. Resolves with a function that opens its job store. */
  localJobs?(store: LocalStore, world: World): Promise<() => JobStore>
  localBlobs?(options: LocalStoreOptions): Promise<LocalBlobs>
  redisLog?(options: RedisTopicsOptions): Promise<Log>
  natsLog?(access: NatsAccess, timeoutMs: number, durability: LogCapabilities['durability']): Promise<Log>
  postgresJobs?(access: PostgresAccess): Promise<JobStore>
  postgresLog?(access: PostgresAccess): Promise<Log>
  postgresBlobs?(access: PostgresAccess): Promise<Blobs>
  /** Resolves with the `RunFormat` of workflows. */
  postgresRuns?(access: PostgresAccess): Promise<{ beginIfNew(): Promise<void> }>
  postgresRunSchema?(): Promise<MigrationSeries>
  postgresJobSchema?(): Promise<MigrationSeries>
  postgresLogSchema?(): Promise<MigrationSeries>
  postgresBlobSchema?(): Promise<MigrationSeries>
  redisJobs?(options: RedisAccess): Promise<JobStore>
  shardedStore?(world: World, options: ShardedStoreOptions, adapters: EngineAdapters): Promise<Store>
}

/** The topic storage of a local store. Only Althing creates instances. */
export declare abstract class LocalLogs {
  abstract start(): Promise<void>
  abstract openLog(): Log
  abstract close(): Promise<void>
}

export declare abstract class LocalBlobs {
  abstract openBlobs(): Promise<Blobs>
  abstract close(): Promise<void>
}

export interface LocalTopicsOptions
  extends Pick<GroupShellOptions, 'snapshotEntries' | 'snapshotBytes' | 'snapshotAgeMs'> {
  /** The clock, network and disk to run on. */
  readonly world: World
  /** The node's write-ahead log and snapshots. */
  readonly node: NodeStorage
  /** Whether topics are kept in memory or on disk. */
  readonly durability: 'memory' | 'disk'
  /** Storage settings for topic partitions. */
  readonly log?: PartitionOptions | undefined
  /** Called when the topic storage fails permanently. */
  failed(error: AlthingError): void
}

export interface RedisTopicsOptions {
  /** The clock, network and disk to run on. */
  readonly world: World
  /** Creates additional Redis clients. */
  readonly factory: ClientFactory
  /** The connection to Redis, which is closed with the log. */
  readonly connection: RedisConnection
  /** The timeout for calls that do not set their own, in milliseconds. */
  readonly timeoutMs: number
  /** @internal */
  readonly healthSlot?: HealthSlot | undefined
  /** The durability that the log declares. */
  readonly durability: LogCapabilities['durability']
}

/** The Redis connection and settings that queues share with their store. */
export interface RedisAccess {
  readonly world: World
  readonly factory: ClientFactory
  readonly connection: RedisConnection
  readonly place: Place
  readonly timeoutMs: number
  readonly reserveShare: ReserveShare
  /** Compacts the store's history to free memory when the server is full. */
  makeRoom(): void
}

/** The NATS connection and settings that topics share with their store. */
export interface NatsAccess {
  readonly world: World
  readonly connection: NatsConnection
  readonly client: JetStreamClient
  readonly manager: JetStreamManager
  /** The store's name. */
  readonly store: string
  readonly replicas: number
  /** @internal */
  readonly healthSlot?: HealthSlot | undefined
  /** Returns a signal that aborts when the current connection is lost. */
  lost(): AbortSignal
  /** Makes one request, which ends when the connection does. Rejects with an `AlthingError`. */
  attempt<T>(request: () => Promise<T>): Promise<T>
}

/** Options for opening a sharded store on a cluster. */
export interface ShardedStoreOptions extends Omit<ClusterStoreOptions, 'group'> {
  /** The sharded store's name, and the settings to create it with if it does not exist. */
  readonly shards: NewShards
  /** Fails with `not-found` instead of creating a sharded store (`?shards=`) that is missing. Default: false. */
  readonly mustExist?: boolean
}
