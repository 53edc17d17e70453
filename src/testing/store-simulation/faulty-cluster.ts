import type { InvariantViolation } from '../invariants/violation.ts'
import { FaultInjector } from '../world/fault-injector.ts'
import type { SimulatedProcess } from '../world/simulated-process.ts'
import type { Simulation } from '../world/simulation.ts'
import { ClientFaults, type ClientFaultsOptions } from './client-faults.ts'
import type { StoreConfiguration } from './configuration.ts'
import { countsOf } from './run-report.ts'
import { StoreCluster, type StoreClusterOptions } from './store-cluster.ts'
import { Survival } from './survival.ts'

interface Hooks extends Pick<StoreClusterOptions, 'openNode' | 'stepped'> {
  /** Whether a violation fails the run. Default: every one does. */
  isJudged?(violation: InvariantViolation): boolean
  /** Narrows what {@link Survival} allows. */
  mayDamage(process: SimulatedProcess): boolean
}

/** A simulated cluster with faults in its nodes and clients. The store, shards and blocks are all simulated on it. */
export class FaultyCluster {
  readonly simulation: Simulation
  readonly cluster: StoreCluster
  readonly survival: Survival
  readonly injector: FaultInjector
  /** Network faults hit these too, in runs with `partsClients`. */
  readonly clientHosts: string[] = []
  #clientFaults: ClientFaults | undefined

  constructor(simulation: Simulation, configuration: StoreConfiguration, hooks: Hooks) {
    this.simulation = simulation
    this.cluster = new StoreCluster({
      simulation,
      configuration,
      violated: (violation) => {
        if (hooks.isJudged?.(violation) !== false) simulation.fail(violation.message, violation)
      },
      harmless: (process) => this.injector.rebuilt(process),
      openNode: hooks.openNode,
      stepped: hooks.stepped,
    })
    this.survival = new Survival(this.cluster, () => simulation.nowMs)
    this.injector = new FaultInjector(simulation, {
      processes: this.cluster.processes,
      hosts: () => [...this.cluster.hosts, ...(configuration.partsClients ? this.clientHosts : [])],
      plan: configuration.faultPlan,
      rule: {
        mayStop: () => true,
        mayDamage: (each) => hooks.mayDamage(each) && this.survival.mayDamage(each),
      },
      onDamage: (process, damage) => this.cluster.damaged(process, damage),
    })
  }

  injectFaults(clients: Omit<ClientFaultsOptions, 'simulation'>): void {
    this.injector.start()
    this.#clientFaults = new ClientFaults({ ...clients, simulation: this.simulation })
    this.#clientFaults.start()
  }

  heal(): void {
    this.injector.heal()
    this.#clientFaults?.heal()
  }

  /** How often each class of fault has happened. */
  faults(): Record<string, number> {
    return {
      ...countsOf(this.injector.counts),
      ...countsOf(this.#clientFaults?.counts ?? new Map(), 'client-'),
    }
  }
}
