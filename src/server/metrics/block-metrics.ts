import type { ShardsStatus } from '../../core/contracts/shards.ts'
import { type BlobGauges, blobMetrics } from '../../blocks/files/server/blob-metrics.ts'
import { type MetricTable, seconds, type Series } from '../../core/metrics/metric-table.ts'
import { shardMetrics } from '../../blocks/shards/server/shard-metrics.ts'

/** A job queue of the cluster's own store. */
interface QueueGauges {
  readonly name: string
  readonly waiting: number
  readonly delayed?: number | undefined
  readonly active: number
  readonly retrying: number
  readonly dead: number
  readonly workers: number
  readonly isPaused: boolean
  readonly dueSinceMs?: number | undefined
  readonly perSecond?: Readonly<Record<string, number>> | undefined
}

interface TopicGauges {
  readonly name: string
  readonly messages: number
  readonly bytes?: number | undefined
  readonly partitions: readonly { readonly problem?: string | undefined; readonly heldUp?: unknown }[]
  readonly groups: readonly GroupGauges[]
}

/** A consumer group of a topic. */
interface GroupGauges {
  readonly name: string
  readonly members: readonly unknown[]
  readonly lag: number
  readonly unreadSinceMs?: number | undefined
}

/** A stage of a stream job, summed over its instances. */
interface StageGauges {
  readonly job: string
  readonly stage: string
  readonly lag: number
  readonly eventsLate: number
  readonly watermarkMs?: number | undefined
}

/** A cache of the cluster's own store, summed over the processes that have it open. */
interface CacheGauges {
  readonly name: string
  readonly processes: number
  readonly entries: number
  readonly hits: number
  readonly sharedHits: number
  readonly misses: number
  readonly staleHits: number
  readonly loads: number
  readonly loadsFailed: number
  readonly stalenessMsMax: number
}

/** A policy for calls, summed over the instances that have it. */
interface PolicyGauges {
  readonly name: string
  readonly instances: number
  readonly open: number
  readonly alone: readonly unknown[]
  readonly calls: number
  readonly failures: number
  readonly timeouts: number
  readonly retries: number
  readonly fallbacks: number
  readonly refused: number
}

interface ComputeGauges {
  readonly tenants: readonly { readonly name: string; readonly running: number; readonly waiting: number }[]
  readonly workers: readonly { readonly id: string; readonly alarms: readonly string[] }[]
  readonly services: readonly { readonly name: string; readonly running: number; readonly wanted: number }[]
}

/** Known to one node at a time, or each node's own part, so that sums over all nodes are right. */
export interface BlockGauges {
  readonly transactions?:
    | readonly ({ readonly name: string } & Readonly<Record<'open' | 'failing' | 'parked', number>>)[]
    | undefined
  readonly compute?: ComputeGauges | undefined
  readonly queues: readonly QueueGauges[]
  readonly topics?: readonly TopicGauges[] | undefined
  readonly stages?: readonly StageGauges[] | undefined
  readonly shards?: readonly ShardsStatus[] | undefined
  readonly blobs?: BlobGauges | undefined
  readonly caches: readonly CacheGauges[]
  readonly policies: readonly PolicyGauges[]
  /** When the store last refused a write under a lock that had been lost. */
  readonly tokenRefusedMs?: number | undefined
  /** WebSocket sessions by name, over all workers. */
  readonly sessions: readonly { readonly name: string; readonly sessions: number }[]
  readonly actors?: readonly ActorGauges[] | undefined
}

interface ActorGauges {
  readonly name: string
  readonly unowned: number
  readonly awake: number
  readonly tells: number
  readonly hosts: readonly unknown[]
}

export const blockMetrics: MetricTable<BlockGauges> = {
  'queue_jobs{queue,state}': [
    'Jobs of a queue',
    ({ queues }) => byField(queues, ['waiting', 'delayed', 'active', 'retrying', 'dead']),
  ],
  'queue_workers{queue}': ['Workers that take jobs of a queue', ({ queues }) => byName(queues, 'workers')],
  'queue_paused{queue}': ['1: no job of the queue is started', ({ queues }) => byName(queues, 'isPaused')],
  'queue_due_timestamp_seconds{queue}': [
    'Since when the oldest job is due that has not ended',
    ({ queues }) => queues.map(({ name, dueSinceMs }) => [name, seconds(dueSinceMs)]),
  ],
  'queue_jobs_per_second{queue,event}': [
    'Jobs added and completed, and attempts failed, over the last ten seconds',
    ({ queues }) =>
      queues.flatMap(({ name, perSecond = {} }) =>
        Object.entries(perSecond).map((rate): Series => [name, ...rate]),
      ),
  ],

  'topic_messages{topic}': ['Offsets that a topic keeps', ({ topics = [] }) => byName(topics, 'messages')],
  'topic_bytes{topic}': ['Size of one copy of a topic', ({ topics = [] }) => byName(topics, 'bytes')],
  'topic_partitions{topic,state}': [
    'Partitions of a topic; those that do not answer; those whose readers an open transaction holds up',
    ({ topics = [] }) =>
      topics.flatMap(({ name, partitions }): Series[] => [
        [name, 'all', partitions.length],
        [name, 'silent', partitions.filter(({ problem }) => problem !== undefined).length],
        [name, 'held', partitions.filter(({ heldUp }) => heldUp !== undefined).length],
      ]),
  ],
  'topic_lag{topic,group}': [
    'Offsets that a consumer group has not committed yet',
    ({ topics }) => byGroup(topics, ({ lag }) => lag),
  ],
  'topic_unread_timestamp_seconds{topic,group}': [
    'When the oldest message was published that a consumer group has not read',
    ({ topics }) => byGroup(topics, ({ unreadSinceMs }) => seconds(unreadSinceMs)),
  ],
  'topic_members{topic,group}': [
    'Members of a consumer group',
    ({ topics }) => byGroup(topics, ({ members }) => members.length),
  ],

  'stream_lag{stream,stage}': [
    'Messages of its topics that a stage of a stream job has not read yet',
    ({ stages = [] }) => stages.map(({ job, stage, lag }) => [job, stage, lag]),
  ],
  'stream_late_events_total{stream,stage}': [
    'Events that came to a stage after its watermark had passed them',
    ({ stages = [] }) => stages.map(({ job, stage, eventsLate }) => [job, stage, eventsLate]),
  ],
  'stream_watermark_timestamp_seconds{stream,stage}': [
    'The lowest watermark of a stage',
    ({ stages = [] }) => stages.map(({ job, stage, watermarkMs }) => [job, stage, seconds(watermarkMs)]),
  ],

  ...shardMetrics,
  ...blobMetrics,

  'compute_tasks{tenant,state}': [
    'Tasks of a tenant',
    ({ compute }) => byField(compute?.tenants ?? [], ['waiting', 'running']),
  ],
  'compute_worker_alarm{worker,resource}': [
    '1: the worker is short of this resource',
    ({ compute }) =>
      compute?.workers.flatMap(({ id, alarms }) => alarms.map((each): Series => [id, each, 1])),
  ],
  'compute_instances_missing{service}': [
    'Instances of a service that should run and do not',
    ({ compute }) => compute?.services.map(({ name, running, wanted }) => [name, wanted - running]),
  ],

  'cache_answers{cache,from}': [
    'Answers of the processes that have the cache open, by where the value was',
    ({ caches }) =>
      caches.flatMap(({ name, hits, sharedHits, misses }): Series[] => [
        [name, 'process', hits],
        [name, 'shared', sharedHits],
        [name, 'nowhere', misses],
      ]),
  ],
  'cache_entries{cache}': ['Entries in the shared level', ({ caches }) => byName(caches, 'entries')],
  'cache_processes{cache}': [
    'Processes that have the cache open',
    ({ caches }) => byName(caches, 'processes'),
  ],
  'cache_stale_answers{cache}': [
    'Answers with a value past its time',
    ({ caches }) => byName(caches, 'staleHits'),
  ],
  'cache_loads{cache}': ['Loads from the source', ({ caches }) => byName(caches, 'loads')],
  'cache_loads_failed{cache}': ['Loads that failed', ({ caches }) => byName(caches, 'loadsFailed')],
  'cache_staleness_seconds_max{cache}': [
    'The longest time for which an answer was not known to be current',
    ({ caches }) => caches.map(({ name, stalenessMsMax }) => [name, seconds(stalenessMsMax)]),
  ],

  'policy_events{policy,event}': [
    'What became of calls under a policy, in the instances that run now',
    ({ policies }) => byField(policies, ['calls', 'failures', 'timeouts', 'retries', 'fallbacks', 'refused']),
  ],
  'policy_instances{policy,state}': [
    'Instances that have a policy; those of them whose breaker is not closed; those that alone cannot reach the dependency',
    ({ policies }) =>
      policies.flatMap(({ name, instances, open, alone }): Series[] => [
        [name, 'all', instances],
        [name, 'open', open],
        [name, 'alone', alone.length],
      ]),
  ],

  'transactions{name,state}': [
    'Unfinished sagas and transactions; open counts all',
    ({ transactions = [] }) => byField(transactions, ['open', 'failing', 'parked']),
  ],
  'sessions{name}': ['WebSocket sessions that workers have', ({ sessions }) => byName(sessions, 'sessions')],
  'actor_hosts{actor}': [
    'Processes that host a kind of actor',
    ({ actors = [] }) => actors.map(({ name, hosts }) => [name, hosts.length]),
  ],
  'actor_partitions_unowned{actor}': [
    'Partitions without a host; calls to their actors wait',
    ({ actors = [] }) => byName(actors, 'unowned'),
  ],
  'actor_awake{actor}': ['Actors in the memory of their hosts', ({ actors = [] }) => byName(actors, 'awake')],
  'actor_tells{actor}': [
    'Tells that are stored and not yet carried out',
    ({ actors = [] }) => byName(actors, 'tells'),
  ],
  fencing_refused_timestamp_seconds: [
    'When the store last refused a write under a right that had ended; absent: never',
    ({ tokenRefusedMs }) => seconds(tokenRefusedMs),
  ],
}

type Named<Field extends string> = { readonly name: string } & { readonly [Key in Field]?: number | boolean }

function byName<Field extends string>(all: readonly Named<NoInfer<Field>>[], field: Field): Series[] {
  return all.map((each) => [each.name, each[field]])
}

function byGroup(
  topics: BlockGauges['topics'],
  valueOf: (group: GroupGauges) => number | undefined,
): Series[] {
  return (topics ?? []).flatMap(({ name, groups }) =>
    groups.map((group): Series => [name, group.name, valueOf(group)]),
  )
}

/** The name of each field is the value of the second label. */
function byField<Field extends string>(
  all: readonly Named<NoInfer<Field>>[],
  fields: readonly Field[],
): Series[] {
  return all.flatMap((each) => fields.map((field): Series => [each.name, field, each[field]]))
}
