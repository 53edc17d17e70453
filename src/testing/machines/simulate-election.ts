import type { NodeId } from '../../protocols/election/types.ts'
import { SeededRandom } from '../world/seeded-random.ts'
import { type ElectionAlgorithm, ElectionCluster } from './election-cluster.ts'
import type { MachineReport, MachineRun } from './machine-run.ts'

/** `crash` stays within the algorithms' assumptions, and the others break them. */
export const electionFaults = ['crash', 'loss', 'delay', 'partition'] as const
export type ElectionFault = (typeof electionFaults)[number]

export interface ElectionRunOptions extends MachineRun<ElectionFault> {
  readonly algorithm: ElectionAlgorithm
}

export interface ElectionRunReport extends MachineReport {
  readonly elections: number
  /** The simulated time during which several nodes led. That is a violation only if the faults are just crashes. */
  readonly doubleMs: number
}

const maxDelayMs = 50
const heartbeatMs = 200

/**
 * Simulates one seed of an election under faults, and then heals them. No two nodes may lead in one term, nor at one
 * time if there are only crashes. After the healing, all must follow the highest id within the algorithm's bound.
 */
export function simulateElection(options: ElectionRunOptions): ElectionRunReport {
  const random = new SeededRandom(options.seed)
  const size = options.nodes ?? random.integer(2, 9)
  const seconds = options.seconds ?? random.integer(20, 60)
  const members = random.shuffle(Array.from({ length: size }, (_, place) => place + 1))
  const cluster = new ElectionCluster({
    algorithm: options.algorithm,
    random: random.fork('network'),
    members,
    delayMsMax: maxDelayMs,
    heartbeatMs,
  })
  for (const member of members)
    if (random.chance(0.8)) cluster.network.after(random.integer(0, 300), () => cluster.start(member))
  injectFaults(cluster, members, options.faults, random.fork('faults'), seconds * 1_000)
  cluster.network.runUntil(seconds * 1_000)
  const faultsEndMs = cluster.network.nowMs
  cluster.network.heal({ delayMsMin: 0, delayMsMax: maxDelayMs * 0.99, lossShare: 0, doubleShare: 0 })
  for (const member of members) cluster.start(member)
  const limitMs = maxAgreementMs(size)
  const agreed = cluster.network.runUntil(faultsEndMs + limitMs, () => cluster.hasAgreed)
  // A late message may start another election, and the agreement must outlast that.
  if (agreed) cluster.network.runUntil(cluster.network.nowMs + limitMs)
  const { doubleMs, elections, firstDouble, firstShared } = summarizeLeaders(cluster)
  const hasOnlyCrashes = options.faults.every((fault) => fault === 'crash')
  const violation =
    firstShared ??
    (hasOnlyCrashes ? firstDouble : undefined) ??
    (agreed && cluster.hasAgreed
      ? undefined
      : `the nodes did not elect the highest id within ${limitMs} ms of the end of all faults`)
  return {
    seed: options.seed,
    nodes: size,
    violation,
    elections,
    doubleMs,
    virtualMs: cluster.network.nowMs,
    messages: cluster.network.sentCount,
  }
}

/** The time to notice a silence and hold an election, twice over because of messages still in flight. */
export function maxAgreementMs(size: number): number {
  return 2 * (3 * heartbeatMs + (4 * size + 16) * maxDelayMs) + 2 * heartbeatMs
}

function injectFaults(
  cluster: ElectionCluster,
  members: readonly NodeId[],
  faults: readonly ElectionFault[],
  random: SeededRandom,
  untilMs: number,
): void {
  const { network } = cluster
  const actions: Readonly<Record<ElectionFault, () => void>> = {
    crash: () => {
      const victim = random.chance(0.5) ? Math.max(...cluster.up) : random.pick(members)
      cluster.crash(victim)
      network.after(random.integer(1, 3_000), () => cluster.start(victim))
    },
    loss: () =>
      network.change({ lossShare: random.pick([0, 0.05, 0.3]), doubleShare: random.pick([0, 0.2]) }),
    delay: () => network.change({ delayMsMax: maxDelayMs * random.pick([0.99, 3, 10]) }),
    partition: () =>
      network.part(new Map(members.map((member) => [member, random.integer(0, random.integer(0, 2))]))),
  }
  for (const fault of faults)
    network.repeat(random, untilMs, random.pick([300, 1_000, 4_000]), actions[fault])
}

function summarizeLeaders({ changes }: ElectionCluster) {
  const leading = new Set<NodeId>()
  const leaderOf = new Map<number, NodeId>()
  let elections = 0
  let doubleMs = 0
  let sinceMs = 0
  let firstDouble: string | undefined
  let firstShared: string | undefined
  for (const { timeMs, node, isLeader, term } of changes) {
    if (leading.size > 1) doubleMs += timeMs - sinceMs
    sinceMs = timeMs
    if (!isLeader) {
      leading.delete(node)
      continue
    }
    elections += 1
    leading.add(node)
    const other = leaderOf.get(term)
    if (other !== undefined) firstShared ??= `${other} and ${node} have led in term ${term}, ${timeMs} ms`
    leaderOf.set(term, node)
    if (leading.size > 1) firstDouble ??= `${[...leading].join(' and ')} lead at the same time, ${timeMs} ms`
  }
  return { elections, doubleMs, firstDouble, firstShared }
}
