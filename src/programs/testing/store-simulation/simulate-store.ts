import type { Clock } from '../../../core/contracts/world.ts'
import type { MemberStep } from '../../../testing/invariants/cluster-view.ts'
import type { FaultClass } from '../../../testing/world/fault-classes.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import { Administrator } from './administrator.ts'
import { BackupClient } from './backup-client.ts'
import { isSeenByClients, playByClients } from './by-clients.ts'
import type { ClientFault } from '../../../testing/store-simulation/client-faults.ts'
import { type ClientOptions, ClientProcess, type ClientProgram } from './client-process.ts'
import {
  drawConfiguration,
  type StoreConfiguration,
  type StoreSimulationOptions,
} from '../../../testing/store-simulation/configuration.ts'
import { FaultyCluster } from '../../../testing/store-simulation/faulty-cluster.ts'
import { runFiller } from './filler-client.ts'
import { runKeyClient } from './key-client.ts'
import { runLeaseClient } from './lease-client.ts'
import { runLockClient } from './lock-client.ts'
import { judgeObservations } from './judge.ts'
import { heal } from './healing.ts'
import { runOperator } from './operator-client.ts'
import { enableAccess, runOutsider } from './outsiders.ts'
import { clientCounts, reachedIn, sumOver } from './reached.ts'
import {
  judged,
  keepLooking,
  reportOf,
  type RunReport,
} from '../../../testing/store-simulation/run-report.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'
import { runWatchClient } from './watch-client.ts'
import { mustComeIn } from '../../../testing/store-simulation/within.ts'
import { openClusterNode } from '../../../blocks/open-node.ts'

export interface RunHooks {
  /** A real-time clock, for the time limit on checking histories. */
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Called after every step of each member's state machine. */
  readonly stepped?: (step: MemberStep) => void
}

/** The result of simulating one seed. */
export interface SeedReport extends RunReport {
  readonly configuration: Omit<StoreConfiguration, 'faultPlan'> & { readonly faults: readonly FaultClass[] }
}

/** Everything that takes part in one run. */
export type StoreRun = ReturnType<typeof setUp>

const sampleEveryMs = 40
const firstGroupMs = 60_000
const clientFaultKinds = [
  'crash',
  'pause',
  'block-loop',
  'clock-drift',
] as const satisfies readonly ClientFault[]

/**
 * Simulates a cluster under faults, then heals them and checks that it serves, converges and has lost
 * nothing. Violations are reported, not thrown.
 */
export async function simulateStore(options: StoreSimulationOptions, hooks: RunHooks): Promise<SeedReport> {
  const stepListeners = hooks.stepped === undefined ? [] : [hooks.stepped]
  const run = setUp(options, (step) => {
    for (const watch of stepListeners) watch(step)
  })
  const { simulation, cluster, faulty } = run
  const { faultPlan, ...configuration } = run.clientOptions.configuration
  const judgement = await judged(async () => {
    const { tokens } = run.clientOptions
    if (tokens !== undefined) await enableAccess(simulation, cluster.endpoints, tokens)
    if (configuration.sync !== undefined) {
      const isMade = (): boolean => run.clientOptions.counts.groupsCreated > 0
      await mustComeIn(simulation)('serves', 'the named group serves', firstGroupMs, isMade)
    }
    const faultsFromMs = configuration.sync === undefined ? 0 : simulation.nowMs
    faulty.injectFaults({
      processes: run.processes,
      kinds: clientFaultKinds.filter((kind) => options.faults.includes(kind)),
      intervalMsMean: configuration.clientFaultMsMean,
      crashed: (process) => run.observations.died(simulation.nowMs, process.name),
    })
    if (options.judge === 'clients') return playByClients(run, stepListeners, hooks.clock)
    keepLooking(simulation, sampleEveryMs, () => sample(run))
    await simulation.runUntil(faultsFromMs + configuration.seconds * 1000)
    await heal(run)
    return judgeObservations(run, hooks.clock)
  })
  return {
    ...reportOf(simulation, judgement),
    configuration: { ...configuration, faults: [...faultPlan.keys()] },
    steps: sumOver(cluster, ({ view }) => view.steps),
    entries: sumOver(cluster, (group) => group.log.index),
    calls: sumOver(cluster, ({ observations: { keys, txns } }) => keys.calls + txns.calls),
    faults: faulty.faults(),
    reached: reachedIn(run),
  }
}

function setUp(options: StoreSimulationOptions, stepped: RunHooks['stepped']) {
  const simulation = new Simulation({ seed: options.seed, logCapacity: 0 })
  const configuration = drawConfiguration(simulation.random('configuration'), options)
  const byClients = options.judge === 'clients'
  const faulty = new FaultyCluster(simulation, configuration, {
    openNode: openClusterNode,
    isJudged: (violation) => !byClients || isSeenByClients(violation),
    mayDamage: () => !byClients,
    stepped,
  })
  const { cluster, survival } = faulty
  const { observations, log } = cluster.own
  const phase = { isStopping: false }
  const clientOptions: ClientOptions = {
    simulation,
    configuration,
    observations,
    counts: { ...clientCounts },
    endpoints: cluster.endpoints,
    isStopping: () => phase.isStopping,
    tokens: configuration.hasAccess ? {} : undefined,
  }
  const administrator = new Administrator({
    cluster,
    survival,
    groupCreated: (id, group) => {
      const groupOptions = { ...clientOptions, observations: cluster.group(id).observations, group }
      clients.push(new ClientProcess(groupOptions, `${group}-keys`, runKeyClient))
      if (configuration.sync !== undefined)
        clients.push(...startSome(groupOptions, `${group}-keys`, 2, runKeyClient))
      watchClients.push(new ClientProcess(groupOptions, `${group}-watches`, runWatchClient))
    },
  })
  /** This list grows, since a new group gets clients of its own. */
  const clients = startClients(clientOptions, cluster, administrator)
  const watchClients = startSome(clientOptions, 'watches', configuration.watchClients, runWatchClient)
  const processes = [...clients, ...watchClients].map(({ process }) => process)
  faulty.clientHosts.push(...processes.map(({ host }) => host))
  const stop = (): void => {
    phase.isStopping = true
  }
  return { simulation, log, observations, cluster, clients, processes, faulty, clientOptions, stop }
}

function startClients(
  options: ClientOptions,
  cluster: StoreCluster,
  administrator: Administrator,
): ClientProcess[] {
  const { configuration: drawn, tokens } = options
  const start = (kind: string, count: number, program: ClientProgram) =>
    startSome(options, kind, count, program)
  return [
    ...start('keys', drawn.keyClients, runKeyClient),
    ...start('leases', drawn.leaseClients, runLeaseClient),
    ...start('locks', drawn.lockClients, runLockClient),
    ...start('operator', drawn.transferMsMean > 0 ? 1 : 0, runOperator),
    ...start('members', drawn.membersMsMean > 0 ? 1 : 0, administrator.changeMembers),
    ...start('groups', drawn.groupsMsMean > 0 ? 1 : 0, administrator.changeGroups),
    ...start('moves', (drawn.sync?.moveMsMean ?? 0) > 0 ? 1 : 0, administrator.moveGroup),
    ...start('backups', drawn.backupMsMean > 0 ? 1 : 0, new BackupClient(cluster).run),
    ...start('outsiders', tokens === undefined ? 0 : 1, runOutsider),
    ...start('filler', drawn.hasQuota ? 1 : 0, runFiller),
  ]
}

function startSome(
  options: ClientOptions,
  kind: string,
  count: number,
  program: ClientProgram,
): ClientProcess[] {
  return Array.from({ length: count }, (_, i) => new ClientProcess(options, `${kind}${i + 1}`, program))
}

/** Samples the locks' holders and the revisions of the nodes' replicas, for the invariants. */
function sample({ simulation, observations, cluster }: StoreRun): void {
  observations.locks.look(simulation.nowMs)
  cluster.lookAtWiped()
  for (const node of cluster.nodes) {
    if (cluster.isOut(node.id)) continue
    const life = cluster.own.view.members.get(node.id)?.life ?? 0
    const { revision } = node.host.model
    observations.looks.push({ node: node.id, life, timeMs: simulation.nowMs, revision })
  }
}
