import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { Administrator } from '../store-simulation/administrator.ts'
import { ClientProcess } from '../store-simulation/client-process.ts'
import { clientFaults } from '../../../testing/store-simulation/client-faults.ts'
import { FaultyCluster } from '../../../testing/store-simulation/faulty-cluster.ts'
import { clientCounts, sumOver } from '../store-simulation/reached.ts'
import type { BedOptions, RecipeBed } from './recipe-bed.ts'
import { type NamedProgram, UserProcess, type UserProcessOptions } from './user-process.ts'
import { openClusterStore } from '../../../blocks/open-stores.ts'
import { openClusterNode } from '../../../blocks/open-node.ts'

/** The fixture that runs a block's workload on three nodes, each user on its own machine. See {@link RecipeBed}. */
export class ClusterBed extends FaultyCluster implements RecipeBed {
  readonly hasRenewalThread = true
  readonly lateMs = 2_500
  readonly #options: BedOptions
  readonly #counts = { ...clientCounts }
  readonly #processOptions: UserProcessOptions
  #users: readonly UserProcess[] = []
  #observers: readonly UserProcess[] = []
  #holder: UserProcess | undefined
  #successor: UserProcess | undefined
  #administrator: ClientProcess | undefined
  #isHealed = false

  constructor(options: BedOptions) {
    const { simulation, configuration } = options
    const store = { ...configuration.store, faultPlan: configuration.faultPlan }
    // Damages only disks of members that the cluster has seen, since no topic can be created until it has seen all.
    super(simulation, store, {
      openNode: openClusterNode,
      mayDamage: (process) => this.cluster.wasSeen(process),
    })
    this.#options = options
    this.#processOptions = {
      ...options,
      openStore: async (world, name) =>
        openClusterStore(world, {
          endpoints: simulation.random(`endpoints/${name}`).shuffle(this.cluster.endpoints),
          timeoutMs: configuration.store.callTimeoutMs,
        }),
      mayEnd: () => false,
    }
  }

  get log(): CommittedLog {
    return this.cluster.own.log
  }

  get steps(): number {
    return this.cluster.own.view.steps
  }

  get areUsersDone(): boolean {
    return this.#users.every(({ isDone }) => isDone) && this.#administrator?.isDone !== false
  }

  get areObserversDone(): boolean {
    return this.#observers.every(({ isDone }) => isDone)
  }

  start(users: readonly NamedProgram[], observers: readonly NamedProgram[]): void {
    const { configuration } = this.#options
    this.#users = users.map((each) => this.#spawn(each))
    this.#observers = observers.map((each) => this.#spawn(each))
    const processes = [...this.#users, ...this.#observers].map(({ process }) => process)
    this.clientHosts.push(...processes.map(({ host }) => host))
    this.injectFaults({
      processes,
      kinds: clientFaults,
      intervalMsMean: configuration.userFaultMsMean,
      driftMax: configuration.driftMax,
      stepMsMax: configuration.stepMsMax,
    })
    if (configuration.store.membersMsMean > 0) this.#administrator = this.#changeMembers()
  }

  override heal(): void {
    this.#isHealed = true
    super.heal()
  }

  /** The takeover test starts a holder here, and its successor with `queue`. It then kills one after the other. */
  enter(first: NamedProgram): void {
    this.#holder = this.#spawn(first)
  }

  queue(next: NamedProgram): void {
    this.#successor = this.#spawn(next)
  }

  killFirst(): void {
    this.#holder?.process.crash('kill')
  }

  killNext(): void {
    this.#successor?.process.crash('kill')
  }

  handOverPartitions(): void {
    this.cluster.handOverPartitions()
  }

  /** Counts the rare situations that this run has reached, for its report. */
  reached(): Record<string, number> {
    const { own, groups, refusals } = this.cluster
    const { restarts } = own.view
    if (groups.size === 1) return { restarts }
    const partitionsFetched = sumOver(this.cluster, (group) =>
      group === own ? 0 : group.counts.snapshotsInstalled,
    )
    const { invitations, removals, replacements } = this.#counts
    return { restarts, refusals, partitionsFetched, invitations, removals, replacements }
  }

  /** Starts a client that adds, removes and replaces members until the cluster is healed. */
  #changeMembers(): ClientProcess {
    const { simulation, configuration } = this.#options
    const { cluster, survival } = this
    const { changeMembers } = new Administrator({ cluster, survival, groupCreated: () => {} })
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

  #spawn(program: NamedProgram): UserProcess {
    return new UserProcess(this.#processOptions, program.name, [program])
  }
}
