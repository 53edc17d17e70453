import { actorRequirements, ActorService } from './actors/actor-service.ts'
import { cacheRequirements, CacheService } from './cache/cache-service.ts'
import { computeRequirements, ComputeService } from './compute/compute-service.ts'
import type { OpenMachine } from './compute/workers/machine.ts'
import type { Blobs } from '../core/contracts/blobs.ts'
import type { HttpClient } from '../core/contracts/http-client.ts'
import type { Log } from '../core/contracts/log.ts'
import type { Store } from '../core/contracts/store.ts'
import type { Disk, World } from '../core/contracts/world.ts'
import { configRequirements, ConfigService } from './config/config.ts'
import type { SecretKeys } from './config/secret-box.ts'
import { cronRequirements, CronService } from './cron/cron.ts'
import { Discovery, discoveryRequirements } from './discovery/discovery.ts'
import { electionRequirements, ElectionService } from './elections/election.ts'
import type { Guarantee, Requirements } from '../core/block/guarantees.ts'
import type { LeaseKeeper } from '../core/leases/lease-keeper.ts'
import { lockRequirements, LockService } from './locks/lock.ts'
import { atomicRequirements, Atomics } from './primitives/atomics.ts'
import { barrierRequirements, Barriers } from './primitives/barriers.ts'
import { counterRequirements, Counters } from './primitives/counters.ts'
import { Latches, latchRequirements } from './primitives/latches.ts'
import { semaphoreRequirements, SemaphoreService } from './semaphores/semaphore.ts'
import { Tree, treeRequirements } from './tree/tree.ts'
import { fileRequirements, FileService } from './files/file-service.ts'
import { idRequirements, IdService } from './ids/id-service.ts'
import { callRequirements, CallService } from './resilience/calls/call-service.ts'
import { resilienceRequirements, ResilienceService } from './resilience/resilience-service.ts'
import { busRequirements, BusService } from './bus/bus.ts'
import { queueRequirements, QueueService } from './queues/queue-service.ts'
import { topicRequirements, TopicService } from './topics/topic-service.ts'
import { shardRequirements, ShardService } from './shards/shard-service.ts'
import { streamRequirements, StreamService } from './streams/stream-service.ts'
import { sessionRequirements, SessionService } from './sessions/session-service.ts'
import { transactionRequirements, TransactionService } from './transactions/transaction-service.ts'

/** What a block is made of. */
export interface BlockParts {
  readonly store: Store
  readonly world: World
  readonly keeper: LeaseKeeper
  readonly accept: readonly Guarantee[]
  /** What others see of who this is. */
  readonly program: string
  /** Throws `invalid-argument` or `not-found` where the keys that were set up cannot be read. */
  secrets(): SecretKeys
  /** Requests to instances of services. */
  readonly http: HttpClient
  /** Where tasks run. Absent in the simulator. */
  readonly openMachine?: OpenMachine
  /** Where topics are kept. Default: in the store's own log. */
  readonly openLog?: () => Promise<Log>
  /** Where the bytes of files are kept. Default: in the store's own blobs. */
  readonly openBlobs?: () => Promise<Blobs>
  /** The policies of this program: other blocks add theirs. */
  resilience(): ResilienceService
  /** The topics of this program. */
  topics(): TopicService
  /** The files of this program. */
  files(): FileService
  /** Any folder of this machine. Absent in the simulator. */
  readonly openDisk?: (folder: string) => Disk
}

interface Block {
  readonly needs: Requirements
  /** At the first use. It is closed with the store. */
  create(parts: BlockParts): { close(): Promise<void> }
}

/**
 * Every block, by its name on {@link Althing}. Every program imports this, and a bundler follows even late imports. So what only nodes, commands and the simulator need
 * is listed elsewhere: in `declared-operations.ts` and `recipe-names.ts`.
 */
export const blocks = {
  /** Throws `missing-guarantee` where the engine lacks what locks need, unless that is accepted (`accept`); so do the others. */
  locks: {
    needs: lockRequirements,
    create: (parts) => new LockService(parts),
  },
  elections: {
    needs: electionRequirements,
    create: (parts) => new ElectionService(parts),
  },
  discovery: {
    needs: discoveryRequirements,
    create: (parts) => new Discovery(parts),
  },
  cron: {
    needs: cronRequirements,
    create: (parts) => new CronService({ ...parts, instance: parts.program }),
  },
  /** Throws `invalid-argument` too where the keys for secrets are not of their form (`configKeys`). */
  config: {
    needs: configRequirements,
    create: (parts) => new ConfigService({ ...parts, secrets: parts.secrets() }),
  },
  /** Snowflake and segment ids; needs `durable`. */
  ids: {
    needs: idRequirements,
    create: (parts) => new IdService({ ...parts, label: parts.program }),
  },
  /** Policies for calls that can fail. They work on any engine. */
  resilience: {
    needs: resilienceRequirements,
    create: (parts) => new ResilienceService({ ...parts, secrets: parts.secrets() }),
  },
  /** Calls to other services over HTTP. */
  calls: {
    needs: callRequirements,
    create: (parts) =>
      new CallService({ ...parts, secrets: parts.secrets(), resilience: parts.resilience() }),
  },
  bus: {
    needs: busRequirements,
    create: (parts) => new BusService(parts),
  },
  queues: {
    needs: queueRequirements,
    create: (parts) => new QueueService(parts),
  },
  /** Partitioned, replayable logs with consumer groups. */
  topics: {
    needs: topicRequirements,
    create: (parts) => new TopicService(parts),
  },
  /** Pipelines from topics to topics, with windows, joins and state. */
  streams: {
    needs: streamRequirements,
    create: (parts) => new StreamService({ ...parts, topics: parts.topics() }),
  },
  /** Stores that are divided over many groups of a cluster, and sessions for reading them. */
  shards: {
    needs: shardRequirements,
    create: (parts) => new ShardService(parts),
  },
  caches: {
    needs: cacheRequirements,
    create: (parts) => new CacheService(parts),
  },
  /** Sagas, commit protocols, idempotency keys, outbox and inbox; needs `durable`. */
  transactions: {
    needs: transactionRequirements,
    create: (parts) => new TransactionService(parts),
  },
  /** Directories and files of any size. Their bytes are kept in blobs. */
  files: {
    needs: fileRequirements,
    create: (parts) => new FileService(parts),
  },
  /** Tasks, services and map-reduce jobs on a pool of workers. */
  compute: {
    needs: computeRequirements,
    create: (parts) => new ComputeService(parts),
  },
  /** Durable objects that are called by id, with one active copy each. */
  actors: {
    needs: actorRequirements,
    create: (parts) => new ActorService(parts),
  },
  /** WebSocket sessions that go on when their worker ends. */
  sessions: {
    needs: sessionRequirements,
    create: (parts) => new SessionService(parts),
  },
  semaphores: {
    needs: semaphoreRequirements,
    create: (parts) => new SemaphoreService(parts),
  },
  barriers: {
    needs: barrierRequirements,
    create: (parts) => new Barriers(parts),
  },
  latches: { needs: latchRequirements, create: (parts) => new Latches(parts) },
  counters: {
    needs: counterRequirements,
    create: (parts) => new Counters(parts),
  },
  atomics: { needs: atomicRequirements, create: (parts) => new Atomics(parts) },
  tree: {
    needs: treeRequirements,
    create: (parts) => new Tree(parts),
  },
} satisfies Readonly<Record<string, Block>>

export type BlockName = keyof typeof blocks

export type Blocks = { readonly [Name in BlockName]: ReturnType<(typeof blocks)[Name]['create']> }
