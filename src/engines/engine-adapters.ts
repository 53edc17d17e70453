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
import type { PostgresAccess } from './postgres/open-postgres-store.ts'
import type { ClientFactory } from './redis/library.ts'
import type { Place } from './redis/place.ts'
import type { RedisConnection } from './redis/redis-connection.ts'
import type { PartitionOptions } from '../cluster/storage/storage.ts'
import type { ReserveShare } from '../core/contracts/store-reserve.ts'

/** Blocks implement an engine's optional contracts through these. Each loads its code when it is called. */
export interface EngineAdapters<Link = unknown> extends ClientAdapters<Link> {
  localLog?(options: LocalTopicsOptions): Promise<LocalLogs>
  /** Called once for a store. Resolves with what opens its jobs. */
  localJobs?(store: LocalStore, world: World): Promise<() => JobStore>
  localBlobs?(options: LocalStoreOptions): Promise<LocalBlobs>
  redisLog?(options: RedisTopicsOptions): Promise<Log>
  natsLog?(access: NatsAccess, timeoutMs: number, durability: LogCapabilities['durability']): Promise<Log>
  postgresJobs?(access: PostgresAccess): Promise<JobStore>
  redisJobs?(options: RedisAccess): Promise<JobStore>
  shardedStore?(world: World, options: ShardedStoreOptions, adapters: EngineAdapters): Promise<Store>
}

/** A class, like the next: only this package makes one, so its members are no part of the public types. */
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
  readonly world: World
  readonly node: NodeStorage
  readonly durability: 'memory' | 'disk'
  readonly log?: PartitionOptions | undefined
  failed(error: AlthingError): void
}

export interface RedisTopicsOptions {
  readonly world: World
  readonly factory: ClientFactory
  /** Closed with the log. */
  readonly connection: RedisConnection
  readonly timeoutMs: number
  readonly durability: LogCapabilities['durability']
}

/** The queues share these with their store. */
export interface RedisAccess {
  readonly world: World
  readonly factory: ClientFactory
  readonly connection: RedisConnection
  readonly place: Place
  readonly timeoutMs: number
  readonly reserveShare: ReserveShare
  /** Frees the store's history on a full server. */
  makeRoom(): void
}

/** What the topics share with their store. */
export interface NatsAccess {
  readonly world: World
  readonly connection: NatsConnection
  readonly client: JetStreamClient
  readonly manager: JetStreamManager
  /** The store's name. */
  readonly store: string
  readonly replicas: number
  /** Fires when the present connection is lost. */
  lost(): AbortSignal
  /** Makes one request, which ends when the connection does. Rejects with an `AlthingError`. */
  attempt<T>(request: () => Promise<T>): Promise<T>
}

export interface ShardedStoreOptions extends Omit<ClusterStoreOptions, 'group'> {
  /** Its name, and its settings for the case that it does not exist yet. */
  readonly shards: NewShards
  /** Where there is none of that name, it is not made: `not-found`. Default false. */
  readonly mustExist?: boolean
}
