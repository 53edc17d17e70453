// Every figure in the manual's tables of defaults comes from the code, mostly by way of the pinned list.
import { expect, test } from 'vitest'
import { headerFrom } from '../../src/blocks/queues/job-options.ts'
import { failuresKeepMs } from '../../src/blocks/workflows/model/retention.ts'
import { durationArgument } from '../../src/core/contracts/duration-argument.ts'
import { readText } from '../architecture/source-tree.ts'

/** For each row, the sources of its figures from left to right. */
const sources: Record<string, readonly (string | number | undefined)[]> = {
  job: [
    'QueueOptions.attempts',
    headerFrom({ id: 'a' }, 0).uniqueUntilMs,
    'QueueOptions.keepFor',
    'QueueOptions.results.max',
  ],
  'BullMQ job': ['DefaultJobOptions.removeOnComplete'],
  // The pinned `attempts` only say when a run shows as parked.
  workflow: [Infinity, 'StartOptions.keepFor', failuresKeepMs],
  'actor call': ['ActorsOptions.keepKeysFor'],
  'actor tell': ['ActorsOptions.attempts', 'ActorsOptions.keepKeysFor'],
  'actor timer or effect': ['ActorsOptions.attempts'],
  task: ['TaskOptions.attempts', 'TaskOptions.keepFor'],
  'cron run': ['ScheduleOptions.attempts', 'ScheduleOptions.maxHistory'],
  once: ['OnceOptions.keepFor'],
  'idempotent request': ['IdempotencyOptions.keepFor'],
  'outbox and inbox': ['RelayOptions.attempts', 'InboxOptions.keepFor'],
  'topic message': ['TopicConfiguration.retention.time'],
  'bus message': [],
  'live output': ['LiveOptions.retention'],
  session: ['SessionsOptions.keepFor'],
  'policy call': ['RetryRules.attempts'],
  'gateway request': ['RoutingOptions.maxAttempts'],
  'cache load': ['CacheOptions.ttl'],
  configuration: ['ConfigServiceOptions.maxHistory'],
  file: ['FileServiceOptions.keepDeletedFor'],
  store: ['LocalStoreOptions.keepRevisions', 'LocalStoreOptions.keepMs'],
  client: [
    'OpenOptions.timeout',
    'OpenOptions.maxOutage',
    'LeaseKeeperOptions.maxStall',
    'PostgresStoreOptions.maxConnections',
  ],
  'queue worker': ['ProcessOptions.concurrency', 'JobBatchOptions.size'],
  'workflow worker': ['WorkflowTokenOptions.timeout', 'WorkflowOptions.concurrency'],
  'actor host': ['ActorHostOptions.idle', 'ActorHostOptions.maxAwake', 'ActorsOptions.partitions'],
  schedule: ['ScheduleOptions.startWithin'],
  cache: ['CacheOptions.loadWait', 'CacheOptions.maxStale', 'CacheOptions.missTtl'],
  lock: ['AcquireAllOptions.ttl', 'AcquireAllOptions.waitTimeout in locks', 'LockServiceOptions.maxWaiters'],
  election: ['CampaignOptions.ttl'],
  registration: ['RegisterOptions.ttl'],
  topic: ['TopicOptions.partitions'],
  shutdown: ['ShutdownOptions.grace'],
}

/** Names and values. One of several fallbacks has its place in its name, as in `Options.ttl in locks`. */
const pinned = readText('test/defaults/defaults.txt')
  .split('\n')
  .map((line) => line.replace(/( = .*)( in \w+)$/, '$2$1').split(' = '))

function figureOf(text = 'unlimited'): number {
  const bare = text.replace(/[",]/g, '')
  // `removeOnComplete: false` keeps every job.
  if (bare === 'unlimited' || bare === 'false') return Infinity
  return /\d$/.test(bare) ? Number(bare) : durationArgument('figure', bare)
}

function inCode(source: string | number | undefined): number | undefined {
  if (typeof source !== 'string') return source
  const line = pinned.find(([name]) => name === source)
  return line && figureOf(line[1])
}

test('the tables of defaults have the figures of the code', () => {
  const rows = [...readText('docs/reference/defaults.md').matchAll(/^\| \[(.+?)\]\S+ (.*)/gm)]
  expect(
    rows.map(([, name, cells = '']) => [
      name,
      (cells.match(/\d[\d,]*[smhd]?|unlimited/g) ?? []).map(figureOf),
    ]),
  ).toEqual(Object.entries(sources).map(([name, row]) => [name, row.map(inCode)]))
})
