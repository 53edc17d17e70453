import { parseArgs } from 'node:util'
import { type EngineName, engineNames } from './engines/engine.ts'
import { entryNames } from './overload/entry.ts'

export const areas = [
  'store',
  'store-size',
  'protocols',
  'front-doors',
  'failover',
  'election-stability',
  'watchers',
  'leases',
  'memory',
  'idle-groups',
  'idle-nodes',
  'restart',
  'scale',
  'engines',
  'lock',
  'queue',
  'queue-size',
  'queue-sql',
  'topic',
  'topic-size',
  'kafka',
  'postgres-log',
  'postgres-retention',
  'streams',
  'stream-size',
  'nexmark',
  'cache',
  'cache-size',
  'redis',
  'resilience',
  'retry-storm',
  'overload',
  'elections',
  'ids',
  'langgraph',
  'ring',
  'chord',
  'discovery',
  'membership',
  'config-push',
  'gateway',
  'map-reduce',
  'transactions',
  'workflows',
  'workflows-asleep',
  'workflows-children',
  'workflows-latest',
  'workflows-release',
  'workflows-search',
  'workflows-tables',
  'calls',
  'values',
  'encryption',
  'actors',
  'scale-out',
  'fleet',
  'shards',
  'erasure',
  'files',
  'files-size',
  'start-up',
  'agora',
  'agora-operations',
  'agora-size',
  'agora-steps',
] as const
export type Area = (typeof areas)[number]

export const peers = ['etcd', 'nats'] as const
export type Peer = (typeof peers)[number]

/** What the area `store` can measure. */
export const measurements = ['put', 'get', 'txn', 'watch', 'http', 'lease', 'failover'] as const
export type Measurement = (typeof measurements)[number]

/** What the area `engines` can measure. */
export const engineMeasurements = ['put', 'get', 'lock', 'watch', 'discovery'] as const
export type EngineMeasurement = (typeof engineMeasurements)[number]

/** What the area `front-doors` can measure, by the protocol that is spoken. */
export const endpointOperations = {
  etcd: ['put', 'get', 'txn'],
  zookeeper: ['set', 'get', 'create'],
} as const
export type Endpoint = keyof typeof endpointOperations
export type EndpointOperation = (typeof endpointOperations)[Endpoint][number]

/** The operations to measure on one front door. */
export interface EndpointWork {
  readonly door: Endpoint
  readonly operations: readonly EndpointOperation[]
}

const queueOperations = ['done', 'add', 'delay', 'serial', 'mixed', 'cold'] as const
export type QueueOperation = (typeof queueOperations)[number]

export const actorOperations = ['redis', 'http', 'upsert', 'release', 'history', 'awake', 'timers'] as const
export type ActorOperation = (typeof actorOperations)[number]

export const scaleOutParts = ['balance', 'directory', 'capped', 'workers'] as const

const fleetOperations = ['put', 'actor', 'workflow', 'add', 'publish', 'append'] as const
export type FleetOperation = (typeof fleetOperations)[number]

export interface FleetWork {
  readonly operations: readonly FleetOperation[]
  readonly processes: readonly number[]
  /** In each process. */
  readonly callers: number
  readonly commitMs: number
}

interface ActorWork {
  readonly operations: readonly ActorOperation[]
  readonly timers: number
}

interface QueueWork {
  readonly operations: readonly QueueOperation[]
  /** The large backlog of `queue-size`. */
  readonly jobs: number | undefined
  /** With these, `queue-size` makes one long run. */
  readonly minutes: number | undefined
}

export type AgoraLayout = 'cluster' | 'single' | 'postgres' | 'embedded' | 'shared'

export interface AgoraOptions {
  readonly agents: number
  /** Interactions a second. */
  readonly rate: number
  /** Counted, after the ramp. */
  readonly seconds: number
  readonly hasFaults: boolean
  /** Whether the run searches for the highest rate with a p99 under 100 ms, up to `rate`. */
  readonly findsCapacity: boolean
  readonly layout: AgoraLayout
  /** Whether the floor is measured after the run. */
  readonly hasFloor: boolean
  readonly isHttpOnly: boolean
  readonly hasProfiles: boolean
  /** Kept after the run. Default: a temporary one. */
  readonly dataFolder: string | undefined
}

const storeSizeParts = ['sizes', 'turns', 'release', 'member'] as const

export interface StoreSizeWork {
  readonly parts: readonly (typeof storeSizeParts)[number][]
  /** Smallest first. */
  readonly keys: readonly number[]
  /** Of our puts at the largest size; undefined: as long as the others. */
  readonly minutes: number | undefined
  /** Keeps the filled stores. */
  readonly dataFolder: string | undefined
}

export interface BenchOptions {
  readonly area: Area
  readonly peer: Peer
  /** Numbers of closed-loop clients to measure puts with; all else is measured with 64. */
  readonly clients: readonly number[]
  /** Length of one measurement, after the warm-up. */
  readonly seconds: number
  /** Measurements of each kind; for `failover`, kills. */
  readonly rounds: number
  /** Length of `election-stability`. */
  readonly minutes: number
  /** Processes of `election-stability` that do nothing but use a core; undefined: one for each core. */
  readonly busyLoops: number | undefined
  readonly measurements: readonly Measurement[]
  readonly engineMeasurements: readonly EngineMeasurement[]
  /** Of area `engines`; undefined: all. */
  readonly engines: readonly EngineName[] | undefined
  /** Of area `front-doors`. */
  readonly doors?: readonly EndpointWork[]
  /** Of Agora's areas. */
  readonly agora?: AgoraOptions
  /** Of areas `queue` and `queue-size`. */
  readonly queue?: QueueWork
  /** Of area `actors`. */
  readonly actors?: ActorWork
  /** Of area `scale-out`; absent: all. */
  readonly scaleOut?: readonly (typeof scaleOutParts)[number][] | undefined
  /** Of area `fleet`. */
  readonly fleet?: FleetWork
  /** Of area `store-size`. */
  readonly storeSize?: StoreSizeWork
  /** Of area `overload`; absent: all. */
  readonly entries?: readonly string[]
  readonly json: boolean
  /** Measure only one side. Without it, both in turn. */
  readonly only: 'ours' | 'peer' | undefined
}

export const usage = `npm run bench -- <area> [options]

Areas
  store               speed of a three-member cluster on this machine, 256-byte values, every write on the disks of a quorum
  store-size          one node and one etcd with 100,000 to ten million keys: random puts, memory, restart
                      (--keys N[,N]; --seconds, default 300; --data FOLDER keeps the filled stores for the next run)
  protocols           puts on paxos, zab and pbft, each beside raft on as many members
  front-doors         the same client against our three nodes and three real etcd or ZooKeeper servers
  failover            time from kill -9 of the leader to the first write that succeeds
  map-reduce          word count over $ALTHING_BENCH_TEXT and a join, beside a script, awk and sort
  transactions        sagas beside chained jobs on each engine; what idempotency and the outbox cost
  workflows           sagas beside DBOS on one PostgreSQL; the cost of step 5,000 beside step 5
  workflows-asleep    a worker's memory and CPU beside a million sleeping sagas, or --jobs of them
  workflows-children  a workflow with 5,000 children beside one with 500, and beside DBOS
  workflows-latest    one key's newest runs among 100,000 ended ones, or --jobs of them, in a folder, on PostgreSQL and on Redis
  workflows-release   workflows of three steps beside release 0.7, in a folder, on PostgreSQL and on Redis
  workflows-search    finding ten parked workflows among a million, or --jobs of them, beside among 10,000
  workflows-tables    PostgreSQL's tables: workers in other processes beside DBOS's queue; 500,000 ended runs, or --jobs; 45 rounds without vacuum
  calls               round trips, bytes and CPU of the guides' calls, with a small and a large input
  values              the CPU that plain JSON costs in each block, beside release 0.7
  encryption          queues and workflows with encryption beside without, in a folder, on PostgreSQL and on Redis
  actors              counters and appends beside workerd, Restate, Redis and version 0.7; the cost of long histories and of timers
  scale-out           actors on 1 to 8 PostgreSQL servers: each server's share of the work, and throughput with capped links
  fleet               1 and 16 processes on one PostgreSQL with slow commits, beside plain SQL, DBOS, pg-boss and Emmett
  shards              single keys by number of shards and by style, beside Redis Cluster; 100 machines in the simulator
  files               erasure; then large and small files, written and read, beside plain files and an S3 server on the same disk
  files-size          a million small files on one node: rate, memory, listing and restart
  erasure             Reed-Solomon 6+3: encoding and repair beside a package in WebAssembly and a native one
  election-stability  elections without a cause while writes and busy loops keep every core busy
  watchers            10,000 watchers on one prefix of one node: time to the last of them, CPU, memory (ours only)
  leases              100,000 leases: granted, renewed, listed, expired at once
  memory              bytes of memory for each key
  idle-groups         CPU and memory of three idle nodes with one group, and with a hundred more
  idle-nodes          CPU, wake-ups, messages and syncs of three idle nodes, beside etcd (--seconds, default 30)
  restart             three nodes with a million keys, from kill -9 of all to the first write
  scale               watchers, leases, memory, idle-groups and restart, one after the other
  engines             the same recipes on every engine, and our layer beside each engine's bare client
  lock                acquire and release: three members beside etcd's lock, and the embedded engine beside redlock on one Redis
  queue               jobs added and done: Redis, embedded and three members beside BullMQ; PostgreSQL beside pg-boss and graphile-worker
  queue-size          rate, first job and a worker's memory while millions wait (--jobs N); with --minutes N, decay over a long run
  queue-sql           designs for draining a backlog on PostgreSQL, in bare SQL
  topic               batches, single messages, consumption and delay: embedded, one node and three beside Redis Streams and NATS
  topic-size          10 million messages (10 GiB) on one node: memory, restart, and what a reader from the start costs the others
  kafka               the load of topic on a Kafka broker, beside the bare client
  postgres-log        topics on PostgreSQL beside hand-written SQL, and event appends beside Emmett
  langgraph           conversations of 50 turns on PostgreSQL, beside LangGraph's own checkpointer
  postgres-retention  the size of PostgreSQL's tables under a steady load with retention, for --minutes
  streams             a windowed count and a join, rate and delay, beside the same written by hand over Redis Streams
  stream-size         the cost of an event with 10,000, 1,000,000 and 10,000,000 keys of state
  nexmark             seven of Nexmark's queries beside Apache Flink: equal rows, events per CPU second, memory
  cache               get, set and read-through hits beside lru-cache, bentocache and cacheable; loads of a hot key in 8 processes
  cache-size          memory and time of an entry in a cache of 1,000, 100,000 and 1,000,000, beside lru-cache
  redis               caches and shared limits on Redis beside bentocache and rate-limiter-flexible, and Redis's memory
  resilience          what a policy adds to a call that succeeds, beside cockatiel
  retry-storm         three layers retry on a dependency at its limit, with and without budgets, in the simulator
  overload            goodput and p99 of each entry point at 0.5, 1, 3 and 10 times its capacity, and its recovery
  elections           messages and time of elections by bully, ring, raft and lock, in the simulator
  ids                 snowflakes at their ceiling, segments, UUIDs: speed, and who repeats ids in a tight loop
  discovery           10,000 instances: clients that watch beside clients that read the whole list each second
  ring                lookups, largest share and movement on a ring of 100 members, beside npm's consistent-hash
  chord               lookups of 1,000 Chord nodes in the simulator, 0 to 50 % of them failed
  membership          failure detection in the simulator: time, messages, wrong failures with slow members
  gateway             requests and WebSocket echoes per CPU second, beside nginx, HAProxy and four proxies for Node.js
  start-up            time to import and be ready, memory and installed size, beside BullMQ and etcd3
  config-push         a configuration written: time until 1 and 1,000 readers have it (ours only)
  agora               Agora's agents on three nodes, two workers and two gateways: rate, latency, availability, CPU, memory
  agora-operations    keys read, bytes written and CPU time for each kind of request, in one process (--agents, --data)
  agora-size          a hundredth, a tenth and all of the agents at one rate: time to fill and to start, memory, CPU
  agora-steps         from bare processes to Agora, one part at a time: the CPU time that each adds (20000 agents, 1000 a second)

Options of agora, agora-size and agora-steps
  --agents N         default 1000000
  --rate N           interactions a second (default 10000; agora-size 3000)
  --seconds N, --minutes N  counted after the ramp (default 60 s; agora-size 30 s)
  --faults           kill -9 the leader, a worker and a gateway, and start each again
  --single           one node, one worker, one gateway and one load process
  --http             no links: every request is plain HTTP
  --data FOLDER      of agora: keep the cluster and the logs there, so that the next run need not fill it
  --embedded         of agora: one server process on file:, which gets kill -9 at the end, before its writes are checked
  --shared           of agora: the same with two server processes, which share the folder
  --capacity         of agora: search for the highest rate with a p99 under 100 ms, up to --rate, and count that
  --postgres         of agora: one PostgreSQL in place of the nodes
  --floor            of agora: also measure nine bare processes at the same rate
  --profile          of agora: write each process's CPU profile and event-loop stalls to .cache/agora-profiles

Options of fleet
  --operation NAME[,NAME]  ${fleetOperations.join(', ')} (default all)
  --processes N[,N]  default 1,16
  --clients N        callers in each process (default 1)
  --commit-ms N      added to each flush of the server's log, from 0 to 100 (default 5)
  --seconds N        of the warm-up, and again of the measurement (default 8)
  --rounds N         default 1

Options of store-size
  --operation NAME[,NAME]  sizes; turns: the smallest and the largest store in turns; release: the smallest store beside the last release; member: two nodes join the middle one (default all)
  --keys N[,N]       default 100000,1000000,10000000
  --seconds N        of puts at each size (default 300); --minutes N overrides it for our largest store
  --rounds N         of our restarts of each kind (default 3; etcd restarts once, after SIGKILL)
  --data FOLDER      keep the filled stores there

Options
  --peer NAME        what to measure beside: ${peers.join(', ')} (default ${peers[0]}; NATS takes puts only)
                     of area front-doors: etcd or zookeeper (default both)
  --operation NAME[,NAME]  of area store: ${measurements.join(', ')} (default all)
                     of area engines: ${engineMeasurements.join(', ')} (default all)
                     of area front-doors: ${endpointOperations.etcd.join(', ')} (etcd); ${endpointOperations.zookeeper.join(', ')} (ZooKeeper)
                     of area actors: ${actorOperations.join(', ')} (default all but timers, whose number is --jobs)
                     of area scale-out: ${scaleOutParts.join(', ')} (default all)
                     of area queue: ${queueOperations.join(', ')} (default all)
  --engine NAME[,NAME]  of areas engines, queue, queue-size and transactions: ${engineNames.join(', ')} (default all)
  --clients N[,N]    closed-loop clients of put (default 1,16,64,256; beside NATS 1,64,256; areas protocols and front-doors 1,64),
                     and of get in area engines and of lock (default 1,16,64), and of shards (one number, default 256);
                     all else is measured with 64
  --seconds N        length of one measurement (default 3; areas engines and queue 1; area front-doors 2; area overload: a spike, 7)
  --rounds N         measurements of each, ours and the peer's in turn (default 3; area engines 7; area start-up 15; area failover: kills, default 5)
  --minutes N        length of election-stability (default 2)
  --busy-loops N     of election-stability (default one for each core; 0 where other work keeps the cores busy)
  --only SIDE        ours or peer; of area overload, a list of: ${entryNames().join(', ')}
  --json             one JSON object on the last line: { area, ours, peer, ratio, unit, setup }; a ratio over 1 means that
                     ours is better
`

const texts = {
  peer: { type: 'string' },
  clients: { type: 'string' },
  seconds: { type: 'string' },
  rounds: { type: 'string' },
  minutes: { type: 'string' },
  'busy-loops': { type: 'string' },
  operation: { type: 'string' },
  engine: { type: 'string' },
  jobs: { type: 'string' },
  keys: { type: 'string' },
  processes: { type: 'string' },
  'commit-ms': { type: 'string' },
  only: { type: 'string' },
} as const

const agoraFlags = {
  agents: { type: 'string' },
  rate: { type: 'string' },
  data: { type: 'string' },
  faults: { type: 'boolean' },
  single: { type: 'boolean' },
  http: { type: 'boolean' },
  postgres: { type: 'boolean' },
  embedded: { type: 'boolean' },
  shared: { type: 'boolean' },
  capacity: { type: 'boolean' },
  floor: { type: 'boolean' },
  profile: { type: 'boolean' },
} as const

const agoraAreas: Partial<Record<Area, Record<'agents' | 'rate' | 'seconds', string> & { flags: string[] }>> =
  {
    agora: { agents: '1000000', rate: '10000', seconds: '60', flags: Object.keys(agoraFlags) },
    'agora-operations': { agents: '1000000', rate: '10000', seconds: '60', flags: ['agents', 'data'] },
    'agora-size': {
      agents: '1000000',
      rate: '3000',
      seconds: '30',
      flags: ['agents', 'rate', 'faults', 'single', 'http'],
    },
    'agora-steps': { agents: '20000', rate: '1000', seconds: '30', flags: ['agents', 'rate'] },
  }

type AgoraValues = Partial<
  Record<'agents' | 'rate' | 'data' | 'seconds' | 'minutes', string> &
    Record<
      'faults' | 'single' | 'http' | 'profile' | 'postgres' | 'embedded' | 'shared' | 'floor' | 'capacity',
      boolean
    >
>

interface Defaults {
  readonly clients: string
  readonly seconds: string
  readonly rounds: string
}

function defaultsOf(area: Area, peer: Peer): Defaults {
  if (area === 'engines') return { clients: '1,16,64', seconds: '1', rounds: '7' }
  if (area === 'store-size') return { clients: '64', seconds: '300', rounds: '3' }
  if (area === 'protocols') return { clients: '1,64', seconds: '3', rounds: '3' }
  if (area === 'front-doors') return { clients: '1,64', seconds: '2', rounds: '3' }
  if (area === 'shards') return { clients: '256', seconds: '2', rounds: '3' }
  if (area === 'actors') return { clients: '64', seconds: '1', rounds: '5' }
  if (area === 'scale-out') return { clients: '64', seconds: '10', rounds: '3' }
  if (area === 'fleet') return { clients: '1', seconds: '8', rounds: '1' }
  if (area === 'idle-nodes') return { clients: '1', seconds: '30', rounds: '1' }
  if (area === 'queue') return { clients: '1', seconds: '1', rounds: '3' }
  if (area === 'encryption') return { clients: '1,50', seconds: '1', rounds: '7' }
  if (area === 'overload') return { clients: '64', seconds: '7', rounds: '1' }
  if (area === 'start-up') return { clients: '1', seconds: '1', rounds: '15' }
  if (area === 'lock') return { clients: '1,16,64', seconds: '2', rounds: '5' }
  const clients = peer === 'nats' ? '1,64,256' : '1,16,64,256'
  return { clients, seconds: '3', rounds: area === 'failover' ? '5' : '3' }
}

/** Throws a `RangeError` whose message names the wrong value and what is allowed. */
export function parseOptions(args: readonly string[]): BenchOptions {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: { ...texts, ...agoraFlags, json: { type: 'boolean', default: false } },
  })
  const area = oneOf('area', positionals[0], areas)
  const isOfEndpoints = area === 'front-doors'
  const isOfQueues = area === 'queue' || area === 'queue-size' || area.startsWith('workflows-')
  const peer = isOfEndpoints ? peers[0] : oneOf('--peer', values.peer ?? peers[0], peers)
  const defaults = defaultsOf(area, peer)
  return {
    area,
    peer,
    clients: (values.clients ?? defaults.clients)
      .split(',')
      .map((each) => wholeNumber('--clients', each, 4_096)),
    seconds: wholeNumber('--seconds', values.seconds ?? defaults.seconds, 3_600),
    rounds: wholeNumber('--rounds', values.rounds ?? defaults.rounds, 1_000),
    minutes: wholeNumber('--minutes', values.minutes ?? '2', 1_440),
    busyLoops:
      values['busy-loops'] === undefined
        ? undefined
        : wholeNumber('--busy-loops', values['busy-loops'], 256, 0),
    ...operationsOf(
      area,
      peer,
      isOfEndpoints || isOfQueues || ['store-size', 'actors', 'scale-out', 'fleet'].includes(area)
        ? undefined
        : values.operation,
    ),
    ...(isOfQueues && { queue: queueOf(values) }),
    ...(area === 'actors' && { actors: actorsOf(values) }),
    ...(area === 'fleet' && { fleet: fleetOf(values) }),
    ...(area === 'scale-out' && {
      scaleOut: values.operation?.split(',').map((each) => oneOf('--operation', each, scaleOutParts)),
    }),
    ...(isOfEndpoints && { doors: endpointsOf(values.peer, values.operation) }),
    engines:
      values.engine === undefined
        ? undefined
        : values.engine.split(',').map((each) => oneOf('--engine', each, engineNames)),
    ...onlyOf(area, values.only),
    ...(area === 'store-size' ? { storeSize: storeSizeOf(values) } : agoraOf(area, values)),
    json: values.json,
  }
}

function storeSizeOf(values: Partial<Record<keyof typeof texts | 'data', string>>): StoreSizeWork {
  const { keys = '100000,1000000,10000000', operation, minutes, data } = values
  return {
    parts: operation?.split(',').map((each) => oneOf('--operation', each, storeSizeParts)) ?? storeSizeParts,
    keys: keys
      .split(',')
      .map((each) => wholeNumber('--keys', each, 100_000_000))
      .sort((a, b) => a - b),
    minutes: minutes === undefined ? undefined : wholeNumber('--minutes', minutes, 1_440),
    dataFolder: data,
  }
}

function fleetOf(values: Partial<Record<keyof typeof texts, string>>): FleetWork {
  const { operation, processes = '1,16', clients = '1', 'commit-ms': commitMs = '5' } = values
  return {
    operations:
      operation?.split(',').map((each) => oneOf('--operation', each, fleetOperations)) ?? fleetOperations,
    processes: processes.split(',').map((each) => wholeNumber('--processes', each, 256)),
    callers: wholeNumber('--clients', clients, 4_096),
    commitMs: wholeNumber('--commit-ms', commitMs, 100, 0),
  }
}

function actorsOf({ operation, jobs = '1000000' }: Partial<Record<keyof typeof texts, string>>): ActorWork {
  return {
    operations:
      operation?.split(',').map((each) => oneOf('--operation', each, actorOperations)) ??
      actorOperations.filter((each) => each !== 'timers'),
    timers: wholeNumber('--jobs', jobs, 100_000_000, 1_000),
  }
}

function queueOf({ operation, jobs, minutes }: Partial<Record<keyof typeof texts, string>>): QueueWork {
  return {
    operations:
      operation?.split(',').map((each) => oneOf('--operation', each, queueOperations)) ?? queueOperations,
    jobs: jobs === undefined ? undefined : wholeNumber('--jobs', jobs, 100_000_000),
    minutes: minutes === undefined ? undefined : wholeNumber('--minutes', minutes, 1_440),
  }
}

function onlyOf(area: Area, given: string | undefined): Pick<BenchOptions, 'only' | 'entries'> {
  if (given === undefined) return { only: undefined }
  if (area !== 'overload') return { only: oneOf('--only', given, ['ours', 'peer'] as const) }
  return { only: undefined, entries: given.split(',').map((each) => oneOf('--only', each, entryNames())) }
}

function agoraOf(area: Area, values: AgoraValues): Pick<BenchOptions, 'agora'> {
  const defaults = agoraAreas[area]
  const misplaced = Object.keys(agoraFlags).find((name) => name in values && !defaults?.flags.includes(name))
  if (misplaced !== undefined) throw new RangeError(`--${misplaced} is of area agora, not of ${area}`)
  if (defaults === undefined) return {}
  const { agents = defaults.agents, rate = defaults.rate, seconds, minutes, faults = false } = values
  if (seconds !== undefined && minutes !== undefined)
    throw new RangeError('give --seconds or --minutes, not both')
  if (faults && values.single === true) throw new RangeError('give --faults or --single, not both')
  const [layout = 'cluster', other] = (['embedded', 'shared', 'postgres', 'single'] as const).filter(
    (name) => values[name],
  )
  if (other !== undefined) throw new RangeError(`give --${layout} or --${other}, not both`)
  if (values.embedded && values.floor) throw new RangeError('give --embedded or --floor, not both')
  for (const name of ['faults', 'floor', 'profile'] as const)
    if (values.capacity && values[name]) throw new RangeError(`give --capacity or --${name}, not both`)
  const agora: AgoraOptions = {
    agents: wholeNumber('--agents', agents, 10_000_000, area === 'agora-size' ? 1_000 : 10),
    rate: wholeNumber('--rate', rate, 100_000, 10),
    seconds:
      minutes === undefined
        ? wholeNumber('--seconds', seconds ?? defaults.seconds, 3_600, faults ? 10 : 1)
        : 60 * wholeNumber('--minutes', minutes, 1_440),
    hasFaults: faults,
    findsCapacity: values.capacity ?? false,
    layout,
    hasFloor: values.floor ?? false,
    isHttpOnly: values.http ?? false,
    hasProfiles: values.profile ?? false,
    dataFolder: values.data,
  }
  return { agora }
}

function operationsOf(
  area: Area,
  peer: Peer,
  given: string | undefined,
): Pick<BenchOptions, 'measurements' | 'engineMeasurements'> {
  const listed = <T extends string>(allowed: readonly T[]): readonly T[] =>
    given === undefined ? allowed : given.split(',').map((each) => oneOf('--operation', each, allowed))
  if (area === 'engines') return { measurements, engineMeasurements: listed(engineMeasurements) }
  return { measurements: listed(peer === 'nats' ? (['put'] as const) : measurements), engineMeasurements }
}

function endpointsOf(peer: string | undefined, given: string | undefined): readonly EndpointWork[] {
  const all = ['etcd', 'zookeeper'] as const
  const endpoints = peer === undefined ? all : [oneOf('--peer', peer, all)]
  const allowed = [...new Set(endpoints.flatMap((endpoint) => endpointOperations[endpoint]))]
  const wanted = given?.split(',').map((each) => oneOf('--operation', each, allowed)) ?? allowed
  return endpoints
    .map((endpoint) => ({
      door: endpoint,
      operations: endpointOperations[endpoint].filter((each) => wanted.includes(each)),
    }))
    .filter(({ operations }) => operations.length > 0)
}

function oneOf<T extends string>(name: string, given: string | undefined, allowed: readonly T[]): T {
  const found = allowed.find((each) => each === given)
  if (found !== undefined) return found
  throw new RangeError(`${name} is ${given ?? 'missing'}, but must be one of: ${allowed.join(', ')}`)
}

function wholeNumber(name: string, given: string, max: number, min = 1): number {
  const value = Number(given)
  if (given.trim() !== '' && Number.isSafeInteger(value) && value >= min && value <= max) return value
  throw new RangeError(`${name} is ${given}, but must be a whole number from ${min} to ${max}`)
}
