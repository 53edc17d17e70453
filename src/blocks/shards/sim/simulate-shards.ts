import { isConvergent, type ShardAdmin } from '../../../core/contracts/shards.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import {
  judged,
  type Judgement,
  reportOf,
  type RunReport,
} from '../../../testing/store-simulation/run-report.ts'
import { mustComeIn } from '../../../testing/store-simulation/within.ts'
import { Simulation } from '../../../testing/world/simulation.ts'
import { Follower } from './follower.ts'
import { countWeakness, judgeLevels, judgeTransactions } from './judge-shards.ts'
import { Ledger } from './ledger.ts'
import { cutOffOneReplica } from './minority.ts'
import { Operator } from './operator.ts'
import { Registers } from './registers.ts'
import { type Program, ShardTestbed } from './shard-testbed.ts'
import { drawShardConfiguration, type ShardSimulationOptions } from './shard-configuration.ts'
import { healingLimitMs, mustConverge, mustSettle } from './shard-healing.ts'
import type { ShardUser } from './shard-user.ts'
import { Tenants } from './tenants.ts'
import { openClusterStore } from '../../open-stores.ts'
import { think } from '../../../testing/store-simulation/client-calls.ts'

/**
 * Simulates a sharded store for one seed. Users and an operator work under faults, then everything must settle, and
 * then a partition tests the minority side. A violation is reported, not thrown.
 */
export async function simulateShards(options: ShardSimulationOptions): Promise<RunReport> {
  const run = new ShardRun(options)
  const { simulation, configuration, cluster } = run.testbed
  const judgement = await judged(() => run.play())
  const groups = [...cluster.groups.values()]
  return {
    ...reportOf(simulation, judgement),
    configuration: {
      nodes: configuration.cluster.nodes,
      faults: [...configuration.cluster.faultPlan.keys()],
    },
    steps: groups.reduce((sum, { view }) => sum + view.steps, 0),
    entries: cluster.own.log.index,
    calls: run.registers.calls.all.length + run.ledger.calls.all.length,
    faults: run.testbed.faults(),
    reached: run.reached,
  }
}

/** One simulated run: its cluster, workloads and operator. */
export class ShardRun {
  readonly testbed: ShardTestbed
  readonly registers: Registers
  readonly ledger = new Ledger()
  readonly follower = new Follower()
  readonly isOrdered: boolean
  readonly counts: Record<string, number> = {}
  readonly #tenants = new Tenants()
  readonly #operator: Operator

  constructor(options: ShardSimulationOptions) {
    const simulation = new Simulation({ seed: options.seed, logCapacity: 0 })
    const configuration = drawShardConfiguration(simulation.random('shards'), options)
    const { replication, by } = configuration.settings
    this.testbed = new ShardTestbed(simulation, configuration)
    this.registers = new Registers(configuration)
    this.isOrdered = !isConvergent(replication)
    this.#operator = new Operator(this.testbed.cluster, this.testbed.survival)
    Object.assign(this.counts, { [replication]: 1, [`by ${by}`]: 1 })
  }

  /** How often each notable event happened, which shows what the run has covered. */
  get reached(): Record<string, number> {
    const parts = [this, this.registers, this.ledger, this.#tenants, this.follower, this.#operator]
    return Object.assign({}, ...parts.map(({ counts }) => counts)) as Record<string, number>
  }

  async play(): Promise<Judgement> {
    const { testbed } = this
    const { simulation, configuration } = testbed
    const waitFor = mustComeIn(simulation)
    const watcher = testbed.spawn('follower', async (user) =>
      this.isOrdered ? this.follower.follow(user) : undefined,
    )
    const isCreated = (): boolean => watcher.isDone || this.follower.isWatching
    await waitFor('makes-progress', 'the store is created', healingLimitMs, isCreated)
    const users = Array.from({ length: configuration.users }, (_, i) =>
      testbed.spawn(`user${i + 1}`, (user) => this.#runWorkloads(user)),
    )
    const operator = this.administer('operator', (user, admin) =>
      this.#operator.work(user, admin, () => this.registers.burst(user)),
    )
    testbed.startFaults(users)
    await simulation.runUntil(simulation.nowMs + configuration.cluster.seconds * 1_000)
    testbed.heal()
    testbed.stopUsers()
    await waitFor('calls-end', 'every simulated client has finished', healingLimitMs, () =>
      [...users, operator].every(({ isDone }) => isDone),
    )
    await mustSettle(this)
    await mustConverge(this, 'healed')
    // With a disk lost, the remaining replicas would not be a majority.
    if (testbed.isWhole) {
      await cutOffOneReplica(this)
      await mustConverge(this, 'rejoined')
    }
    return this.#judge()
  }

  administer(name: string, program: (user: ShardUser, admin: ShardAdmin) => Promise<void>): Program {
    return this.testbed.spawn(name, async (user) => {
      const { endpoints } = this.testbed.cluster
      const defaultStore = openClusterStore(user.world, {
        endpoints,
        timeoutMs: user.configuration.cluster.callTimeoutMs,
      })
      const admin = await defaultStore.openShards()
      await program(user, admin)
      await admin.close()
      await defaultStore.close()
    })
  }

  async #runWorkloads(user: ShardUser): Promise<void> {
    const { thinkMsMean } = user.configuration
    const repeat = async (work: Registers | Ledger | Tenants, restMsMean: number): Promise<void> => {
      for (; !user.isStopping(); await think(user, restMsMean)) await work.once(user)
    }
    await Promise.all([
      repeat(this.registers, thinkMsMean / 2),
      ...(this.isOrdered ? [repeat(this.ledger, thinkMsMean), repeat(this.#tenants, 3_000)] : []),
    ])
  }

  #judge(): Judgement {
    const { configuration } = this.testbed
    const registers = this.registers.calls.all
    const ledger = this.ledger.calls.all
    const judgements = [
      ...judgeLevels(this.registers, configuration),
      judgeTransactions('strictly-serializable', ledger),
    ]
    const problem = this.isOrdered ? this.follower.judge([...registers, ...ledger]) : undefined
    if (problem !== undefined)
      judgements.push({ violation: new InvariantViolation('watch-delivery', problem) })
    Object.assign(this.counts, countWeakness(registers, configuration), {
      unknownOutcomes: [...registers, ...ledger].filter(({ outcome }) => outcome === 'unknown').length,
    })
    const worst =
      judgements.find(({ violation }) => violation !== undefined) ??
      judgements.find(({ isUnknown }) => isUnknown)
    return worst ?? { violation: undefined }
  }
}
