import { openClusterStore } from '../../engines/cluster/cluster-store.ts'
import type { CommittedLog } from '../invariants/committed-log.ts'
import { Administrator } from '../store-simulation/administrator.ts'
import { ClientProcess } from '../store-simulation/client-process.ts'
import { type ClientFault, ClientFaults } from '../store-simulation/client-faults.ts'
import { clientCounts, sumOver } from '../store-simulation/reached.ts'
import { StoreCluster } from '../store-simulation/store-cluster.ts'
import { Survival } from '../store-simulation/survival.ts'
import { countsOf } from '../store-simulation/run-report.ts'
import { FaultInjector } from '../world/fault-injector.ts'
import type { BedOptions, RecipeBed } from './recipe-bed.ts'
import { type NamedProgram, UserProcess, type UserProcessOptions } from './user-process.ts'

const userFaults: readonly ClientFault[] = [
  'crash',
  'pause',
  'block-loop',
  'isolate',
  'clock-drift',
  'clock-step',
]

/** Three nodes, and each user on a machine of its own. */
export class ClusterBed implements RecipeBed {
  readonly hasRenewalThread = true
  readonly lateMs = 2_500
  readonly #options: BedOptions
  readonly #cluster: StoreCluster
  readonly #survival: Survival
  readonly #injector: FaultInjector
  readonly #counts = { ...clientCounts }
  readonly #processOptions: UserProcessOptions
  #userFaults: ClientFaults | undefined
  #users: readonly UserProcess[] = []
  #observers: readonly UserProcess[] = []
  #first: UserProcess | undefined
  #next: UserProcess | undefined
  #administrator: ClientProcess | undefined
  #isHealed = false

  constructor(options: BedOptions) {
    this.#options = options
    const { simulation, configuration } = options
    this.#cluster = new StoreCluster({
      simulation,
      configuration: configuration.store,
      violated: options.violated,
      harmless: (process) => this.#injector.rebuilt(process),
    })
    this.#processOptions = {
      ...options,
      openStore: async (world, name) =>
        openClusterStore(world, {
          endpoints: simulation.random(`endpoints/${name}`).shuffle(this.#cluster.endpoints),
          timeoutMs: configuration.store.callTimeoutMs,
        }),
      mayEnd: () => false,
    }
    this.#survival = new Survival(this.#cluster, () => simulation.nowMs)
    this.#injector = new FaultInjector(simulation, {
      processes: this.#cluster.processes,
      hosts: () => [...this.#cluster.hosts, ...this.#userHosts()],
      plan: configuration.faultPlan,
      rule: {
        mayStop: () => true,
        // No topic can be made while a member was never seen.
        mayDamage: (process) => this.#cluster.wasSeen(process) && this.#survival.mayDamage(process),
      },
      onDamage: (process, damage) => this.#cluster.damaged(process, damage),
    })
  }

  get log(): CommittedLog {
    return this.#cluster.own.log
  }

  get steps(): number {
    return this.#cluster.own.view.steps
  }

  get areUsersDone(): boolean {
    return this.#users.every(({ isDone }) => isDone) && this.#administrator?.isDone !== false
  }

  get areObserversDone(): boolean {
    return this.#observers.every(({ isDone }) => isDone)
  }

  start(users: readonly NamedProgram[], observers: readonly NamedProgram[]): void {
    const { configuration, simulation } = this.#options
    this.#users = users.map((each) => this.#spawn(each))
    this.#observers = observers.map((each) => this.#spawn(each))
    this.#injector.start()
    this.#userFaults = new ClientFaults({
      simulation,
      processes: [...this.#users, ...this.#observers].map(({ process }) => process),
      kinds: userFaults,
      intervalMsMean: configuration.userFaultMsMean,
      driftMax: configuration.driftMax,
      stepMsMax: configuration.stepMsMax,
      crashed: () => {},
    })
    this.#userFaults.start()
    if (configuration.store.membersMsMean > 0) this.#administrator = this.#changeMembers()
  }

  heal(): void {
    this.#isHealed = true
    this.#injector.heal()
    this.#userFaults?.heal()
  }

  enter(first: NamedProgram): void {
    this.#first = this.#spawn(first)
  }

  queue(next: NamedProgram): void {
    this.#next = this.#spawn(next)
  }

  killFirst(): void {
    this.#first?.process.crash('kill')
  }

  killNext(): void {
    this.#next?.process.crash('kill')
  }

  handOverPartitions(): void {
    this.#cluster.handOverPartitions()
  }

  faults(): Record<string, number> {
    return {
      ...countsOf(this.#injector.counts),
      ...countsOf(this.#userFaults?.counts ?? new Map(), 'client-'),
    }
  }

  reached(): Record<string, number> {
    const { own, groups, refusals } = this.#cluster
    const { restarts } = own.view
    if (groups.size === 1) return { restarts }
    const partitionsFetched = sumOver(this.#cluster, (group) =>
      group === own ? 0 : group.counts.snapshotsInstalled,
    )
    const { invitations, removals, replacements } = this.#counts
    return { restarts, refusals, partitionsFetched, invitations, removals, replacements }
  }

  #changeMembers(): ClientProcess {
    const { simulation, configuration } = this.#options
    const cluster = this.#cluster
    const { changeMembers } = new Administrator({ cluster, survival: this.#survival, groupCreated: () => {} })
    const options = {
      simulation,
      configuration: configuration.store,
      observations: cluster.own.observations,
      counts: this.#counts,
      endpoints: cluster.endpoints,
      isStopping: () => this.#isHealed,
    }
    return new ClientProcess(options, 'members', changeMembers)
  }

  #userHosts(): string[] {
    if (!this.#options.configuration.store.partsClients) return []
    return [...this.#users, ...this.#observers].map(({ process }) => process.host)
  }

  #spawn(program: NamedProgram): UserProcess {
    return new UserProcess(this.#processOptions, program.name, [program])
  }
}
