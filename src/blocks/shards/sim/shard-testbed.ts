import { isConvergent } from '../../../core/contracts/shards.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { shardsPrefix } from '../server/shard-catalog.ts'
import type { ShardMap } from '../model/shard-map.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { clientFaults, strike } from '../../../testing/store-simulation/client-faults.ts'
import { FaultyCluster } from '../../../testing/store-simulation/faulty-cluster.ts'
import { countsOf } from '../../../testing/store-simulation/run-report.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import type { ShardConfiguration } from './shard-configuration.ts'
import type { ShardUser } from './shard-user.ts'
import { openShardedStore } from '../../open-sharded-store.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'
import { openClusterNode } from '../../open-node.ts'

export interface Program {
  readonly process: SimulatedProcess
  /** Whether the program has finished since its process last started. */
  isDone: boolean
}

/** A simulated cluster with one sharded store, its client programs on their own machines, and the faults of both. */
export class ShardTestbed extends FaultyCluster {
  readonly configuration: ShardConfiguration
  #phase: 'starting' | 'faults' | 'healed' | 'stopping' = 'starting'
  #strikes = 0

  constructor(simulation: Simulation, configuration: ShardConfiguration) {
    super(simulation, configuration.cluster, {
      openNode: openClusterNode,
      mayDamage: (process) => this.#mayDamage(process),
    })
    this.configuration = configuration
    simulation.network.setBase({ delayMsMean: configuration.linkDelayMsMean })
  }

  /** The nodes that have not lost their disk. */
  get nodes(): { readonly id: number; readonly address: string }[] {
    return this.cluster.founders.filter(({ id }) => !this.cluster.isOut(id))
  }

  get isWhole(): boolean {
    return this.nodes.length === this.cluster.founders.length
  }

  /** The shard map, according to the log of group 1. */
  get map(): ShardMap {
    return this.cluster.records.get<ShardMap>(shardsPrefix + this.configuration.settings.name) as ShardMap
  }

  override faults(): Record<string, number> {
    return { ...super.faults(), ...countsOf(new Map([['client-struck-in-commit', this.#strikes]])) }
  }

  /** Runs a client program. After a crash, it restarts under a new user name. */
  spawn(
    name: string,
    program: (user: ShardUser) => Promise<void>,
    endpoints = this.cluster.endpoints,
  ): Program {
    const process = this.simulation.process(name, async (world) => {
      spawned.isDone = false
      const user = await this.#userOf(world, process, endpoints)
      await program(user)
      await user.store.close()
      spawned.isDone = true
    })
    const spawned: Program = { process, isDone: false }
    this.clientHosts.push(process.host)
    return spawned
  }

  /** Starts injecting faults. Of the programs, only `users` are killed and stalled. */
  startFaults(users: readonly Program[]): void {
    this.#phase = 'faults'
    const { hosts } = this.cluster
    this.simulation.network.impair({
      from: (host) => hosts.includes(host),
      to: (host) => hosts.slice(-2).includes(host),
      conditions: { delayMsMin: this.configuration.lagMs },
    })
    this.injectFaults({
      processes: users.map(({ process }) => process),
      kinds: clientFaults,
      intervalMsMean: this.configuration.userFaultMsMean,
    })
  }

  override heal(): void {
    this.#phase = 'healed'
    super.heal()
  }

  stopUsers(): void {
    this.#phase = 'stopping'
  }

  violated(invariant: string, message: string): void {
    const violation = new InvariantViolation(invariant, message)
    this.simulation.fail(violation.message, violation)
  }

  async #userOf(world: World, process: SimulatedProcess, endpoints: readonly string[]): Promise<ShardUser> {
    const { simulation, configuration } = this
    const { startCount } = process
    const name = `${process.name}.${startCount}`
    const random = simulation.random(`user/${name}`)
    const options = {
      endpoints: random.shuffle(endpoints),
      timeoutMs: configuration.cluster.callTimeoutMs,
      shards: configuration.shards,
    }
    const tryOpen = () => attempt({ name, observations: this }, () => openShardedStore(world, options))
    let store = await tryOpen()
    for (; store === undefined; store = await tryOpen()) await pause(world, 100)
    return {
      world,
      store,
      name,
      random,
      configuration,
      observations: this,
      nowMs: () => simulation.nowMs,
      isAlive: () => process.isRunning && process.startCount === startCount,
      isStopping: () => this.#phase === 'stopping',
      mayBeStruck: () => {
        // A cross-shard commit takes a few round trips.
        const delayMs = random.between(0, 3 + 10 * configuration.linkDelayMsMean + configuration.lagMs)
        const stallMs = random.pick([0, 0, 500, 4_000])
        if (random.chance(configuration.strikeRate))
          simulation.after(delayMs, () => this.#strike(process, stallMs))
      },
    }
  }

  #strike(process: SimulatedProcess, stallMs: number): void {
    if (this.#phase !== 'faults' || !process.isRunning) return
    this.#strikes++
    strike(this.simulation, process, stallMs === 0 ? undefined : stallMs)
  }

  /** One disk may be lost, provided that every acknowledged write is on two. */
  #mayDamage(process: SimulatedProcess): boolean {
    const { replication, minInSync = 2 } = this.configuration.settings
    if (isConvergent(replication) || minInSync < 2 || !this.isWhole) return false
    return this.cluster.wasSeen(process)
  }
}
