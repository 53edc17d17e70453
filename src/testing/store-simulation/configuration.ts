import { withDefaults } from '../../core/base/with-defaults.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import type { SyncProtocol } from '../../protocols/machine.ts'
import { type FaultClass } from '../world/fault-classes.ts'
import { drawFaultPlan, type FaultPlan, type FaultRate } from '../world/fault-plan.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { PartitionOptions } from '../../cluster/storage/storage.ts'

type ClusterSize = 3 | 4 | 5 | 7

/** Options for `simulateStore`. */
export interface StoreSimulationOptions {
  /** The seed that determines all randomness in the run. */
  readonly seed: number
  /** The allowed fault classes. The seed decides which occur, and how often. */
  readonly faults: readonly FaultClass[]
  /** The number of nodes. Default: chosen by the seed. */
  readonly nodes?: ClusterSize
  /**
   * The consensus protocol of the cluster's main group. Named groups use it too where they can, unless
   * `protocol` is set. Default: `'raft'`.
   */
  readonly clusterProtocol?: ConsensusProtocol | undefined
  /** The length of the fault phase, in simulated seconds. Default: 8 to 20, chosen by the seed. */
  readonly seconds?: number
  /** Starts the run with named groups that use this replication protocol. */
  readonly protocol?: SyncProtocol | undefined
  /**
   * With `'clients'`, checks only what clients observe, and times faults for the worst moments. Default:
   * checks all invariants.
   */
  readonly judge?: 'clients' | undefined
  /** Overrides parameters that the seed would otherwise choose. */
  readonly shape?: Partial<Omit<StoreConfiguration, 'seed' | 'faultPlan'>>
}

/** The parameters of a simulation run, derived from its seed. */
export interface StoreConfiguration {
  /** The seed of the run. */
  readonly seed: number
  /** The number of nodes. */
  readonly nodes: number
  /** The cluster's consensus protocol. Default: `'raft'`. */
  readonly clusterProtocol?: ConsensusProtocol
  /** The length of the fault phase, in simulated seconds. */
  readonly seconds: number
  /** The fault classes to inject, and their rates. */
  readonly faultPlan: FaultPlan
  /** Whether network partitions also separate clients from nodes. */
  readonly partsClients: boolean
  /** The mean time between faults in a cluster's client processes, in milliseconds, or 0 for none. */
  readonly clientFaultMsMean: number
  /** The election timeout, in milliseconds. */
  readonly electionTimeoutMs: number
  /** The leader's heartbeat interval, in milliseconds. */
  readonly heartbeatMs: number
  /** The maximum number of unacknowledged append messages per follower. */
  readonly inflightMessagesMax: number
  /** The maximum bytes of entries per message. */
  readonly messageBytesMax: number
  /** The number of log entries between snapshots. */
  readonly snapshotEntries: number
  /** The age of the log at which a snapshot is taken, in milliseconds. */
  readonly snapshotAgeMs: number
  /** The number of log entries kept before a snapshot. */
  readonly keepEntries: number
  /** The size of a write-ahead log segment, in bytes. */
  readonly segmentBytes: number
  /** The size of a block in a snapshot file, in bytes. */
  readonly snapshotBlockBytes: number
  /** The storage settings of topic partitions. */
  readonly log: PartitionOptions
  /** The number of clients that read and write keys. */
  readonly keyClients: number
  /** The number of clients that watch keys. */
  readonly watchClients: number
  /** The number of clients that use leases. */
  readonly leaseClients: number
  /** The number of clients that use locks. */
  readonly lockClients: number
  /** The mean time between leadership transfers, in milliseconds, or 0 for none. */
  readonly transferMsMean: number
  /** The number of keys that the key-value clients contend for. */
  readonly keys: number
  /** The number of locks that clients contend for. */
  readonly locks: number
  /** The mean pause between a client's operations, in milliseconds. */
  readonly thinkMsMean: number
  /** How many calls a key-value client makes before it pauses. */
  readonly burstCalls: number
  readonly restMsMean: number
  /** How many calls each key-value client has in flight. */
  readonly concurrency: number
  /** The bytes of padding added to some values, or 0 for none. */
  readonly paddingBytes: number
  /** The timeout of each client call, in milliseconds. */
  readonly callTimeoutMs: number
  /** Probability that a key client's next call compacts the store. */
  readonly compactRate: number
  /** The clock drift that Raft's leader lease allows for: either 0, or well above the simulated drift. */
  readonly leaseDriftMax: number
  /** The number of revisions that automatic compaction keeps. */
  readonly keepRevisions: number
  /** The size above which a store keeps its keys on disk. If absent, all keys stay in memory. */
  readonly cacheBytes?: number
  /** How long nodes wait to batch writes, in milliseconds. Set only explicitly, never by the seed. */
  readonly lingerMs?: number
  /** How often nodes compare their replicas; 0 for never. */
  readonly replicaCheckMs: number
  /** The mean time between membership changes, in milliseconds, or 0 for none. */
  readonly membersMsMean: number
  readonly groupsMsMean: number
  /** The synchronous replication settings of named groups. Without them, groups use a consensus protocol. */
  readonly sync?: SyncShape
  /** Mean time between two backups; 0 for none. */
  readonly backupMsMean: number
  /** Whether access control is on, with some clients attempting forbidden calls. */
  readonly hasAccess: boolean
  /** Whether the store has the minimum quota, with a client that fills it. */
  readonly hasQuota: boolean
}

/** The synchronous replication settings of named groups. Without them, groups use a consensus protocol. */
export interface SyncShape {
  readonly protocol: SyncProtocol
  readonly replicas: number
  readonly minInSync: number
  /** The mean time between two moves of the first replication group, in milliseconds. 0 disables them. */
  readonly moveMsMean: number
}

/** Twice the drift between two clocks that may each be 1 % fast or slow. */
const maxLeaseDrift = 0.04

/** Chooses random sizes, timings and faults for a run (swarm testing: Groce et al., ISSTA 2012). */
export function drawConfiguration(random: SeededRandom, options: StoreSimulationOptions): StoreConfiguration {
  const [electionTimeoutMs, heartbeatMs] = random.pick([
    [1_000, 100],
    [600, 150],
    [400, 100],
  ]) as [number, number]
  const isLarge = random.chance(0.06)
  const { protocol, clusterProtocol, shape = {} } = options
  const [small, large] = clusterSizes(clusterProtocol)
  const drawn = {
    seed: options.seed,
    nodes: options.nodes ?? random.pick([small, small, large]),
    seconds: options.seconds ?? random.pick([8, 10, 15, 20]),
    faultPlan: calm(drawFaultPlan(random, options.faults), random.pick([1, 2, 4, 8])),
    partsClients: random.chance(0.5),
    clientFaultMsMean: options.faults.length === 0 ? 0 : random.pick([0, 1_500, 5_000]),
    electionTimeoutMs,
    heartbeatMs,
    inflightMessagesMax: random.pick([2, 8, 64]),
    messageBytesMax: random.pick([256, 4_096, 1024 * 1024]),
    snapshotEntries: random.pick([8, 20, 60, 1_000]),
    snapshotAgeMs: random.fork('snapshot-age').pick([500, 3_000, 10_000, 60_000]),
    keepEntries: random.pick([0, 0, 5, 40]),
    segmentBytes: random.pick([8, 16, 64]) * 1024,
    snapshotBlockBytes: random.pick([1_024, 8_192]),
    log: drawPartitionOptions(random.fork('log')),
    keyClients: random.integer(1, 3),
    watchClients: random.integer(1, 2),
    leaseClients: random.integer(0, 2),
    lockClients: random.pick([0, 2, 3]),
    transferMsMean: random.pick([0, 0, 1_500, 5_000]),
    keys: random.integer(2, 6),
    locks: random.integer(1, 2),
    ...drawPace(random),
    paddingBytes: isLarge ? random.pick([20_000, 80_000]) : 0,
    callTimeoutMs: random.pick([1_000, 2_500, 5_000]),
    compactRate: random.pick([0, 0.01, 0.05]),
    leaseDriftMax: random.pick([0, 0, maxLeaseDrift]),
    keepRevisions: random.pick([100_000, 100_000, 40]),
    replicaCheckMs: random.pick([0, 0, 3_000]),
    membersMsMean: random.pick([0, 0, 500, 1_500]),
    groupsMsMean: random.pick([0, 0, 700, 1_500]),
    backupMsMean: random.pick([0, 0, 0, 2_000]),
    hasAccess: random.chance(0.15),
    hasQuota: !isLarge && random.chance(0.02),
  }
  const forJudge = options.judge === 'clients' ? forClients(drawn, random.fork('clients')) : drawn
  const forProtocol = clusterProtocol === undefined ? forJudge : withinCapabilities(forJudge, clusterProtocol)
  return withDefaults(
    protocol === undefined ? forProtocol : withSync(forProtocol, protocol, random.fork('sync')),
    shape,
  )
}

/** For black-box checks: many calls on few keys, frequent elections, and nothing that only an inner check could see. */
function forClients(drawn: StoreConfiguration, random: SeededRandom): StoreConfiguration {
  return {
    ...drawn,
    faultPlan: calm(drawn.faultPlan, 8),
    electionTimeoutMs: 400,
    heartbeatMs: 100,
    callTimeoutMs: 1_000,
    messageBytesMax: random.pick([64, 4_096]),
    snapshotEntries: 1_000,
    snapshotAgeMs: 60_000,
    leaseDriftMax: 0,
    transferMsMean: random.pick([0, 700, 700]),
    membersMsMean: random.pick([0, 0, 500]),
    ...{ keyClients: 2, concurrency: 1, keys: 2, thinkMsMean: 60, burstCalls: 30, restMsMean: 100 },
    ...{ watchClients: 0, leaseClients: 0, lockClients: 0, groupsMsMean: 0, backupMsMean: 0 },
    ...{ replicaCheckMs: 0, compactRate: 0, paddingBytes: 0, clientFaultMsMean: 0 },
    ...{ partsClients: false, hasAccess: false, hasQuota: false },
  }
}

/** The smallest clusters that survive one fault, and two. */
export function clusterSizes(protocol: ConsensusProtocol = 'raft'): readonly [ClusterSize, ClusterSize] {
  return protocolCapabilities[protocol].toleratesLiars ? [4, 7] : [3, 5]
}

/** Turns off the operations that the protocol does not support. */
function withinCapabilities(drawn: StoreConfiguration, protocol: ConsensusProtocol): StoreConfiguration {
  const { reconfiguration, learners, leaseReads, transfer } = protocolCapabilities[protocol]
  return {
    ...drawn,
    clusterProtocol: protocol,
    membersMsMean: reconfiguration && learners ? drawn.membersMsMean : 0,
    leaseDriftMax: leaseReads ? drawn.leaseDriftMax : 0,
    transferMsMean: transfer ? drawn.transferMsMean : 0,
  }
}

/** Puts most of the work on the named group. */
function withSync(
  drawn: StoreConfiguration,
  protocol: SyncProtocol,
  random: SeededRandom,
): StoreConfiguration {
  const replicas = random.pick([2, 3, 3, 3, 4])
  const minInSync = Math.min(replicas, random.pick([1, 1, 2, 2, 3]))
  const sync = { protocol, replicas, minInSync, moveMsMean: random.pick([0, 1_000, 3_000]) }
  return { ...drawn, sync, groupsMsMean: 4_000, keyClients: 1, leaseClients: 0, lockClients: 0 }
}

function drawPartitionOptions(random: SeededRandom): PartitionOptions {
  return { segmentBytes: random.pick([300, 1_500, 20_000]), upkeepMs: random.pick([200, 1_000]) }
}

/** Draws either bursts or a steady trickle, with about as many calls in both cases. */
function drawPace(
  random: SeededRandom,
): Pick<StoreConfiguration, 'thinkMsMean' | 'burstCalls' | 'restMsMean' | 'concurrency'> {
  const concurrency = random.integer(1, 3)
  const isBursty = random.chance(0.4)
  const thinkMsMean = random.pick(isBursty ? [2, 10] : [100, 250, 500])
  if (isBursty) return { thinkMsMean, burstCalls: random.pick([8, 30]), restMsMean: 2_500, concurrency }
  return { thinkMsMean, burstCalls: 10, restMsMean: 200, concurrency }
}

/** Makes the faults `factor` times rarer, since a cluster that never recovers commits little that could be lost. */
export function calm(plan: FaultPlan, factor: number): FaultPlan {
  const rarer = new Map<FaultClass, FaultRate>()
  for (const [name, rate] of plan) {
    // A node with a damaged disk stays out for good, so one in a run is enough.
    const extraFactor = name === 'bit-flip' ? 4 : 1
    rarer.set(name, { ...rate, intervalMsMean: rate.intervalMsMean * factor * extraFactor })
  }
  return rarer
}
