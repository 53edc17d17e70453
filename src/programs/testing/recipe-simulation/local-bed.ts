import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { LocalStore } from '../../../engines/local/local-store.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { GroupUnderTest } from '../../../testing/store-simulation/group-under-test.ts'
import { isDiskFailure } from '../../../testing/store-simulation/store-cluster.ts'
import { countsOf } from '../../../testing/store-simulation/run-report.ts'
import { FaultInjector } from '../../../testing/world/fault-injector.ts'
import type { SurvivabilityRule } from '../../../testing/world/survivability.ts'
import type { BedOptions, RecipeBed } from './recipe-bed.ts'
import { type NamedProgram, UserProcess, type UserProcessOptions } from './user-process.ts'
import { openLocalStore } from '../../../blocks/open-stores.ts'

/**
 * The process may crash at any moment, since its disk keeps its writes. The disk has no replica, so it stays intact.
 */
const rule: SurvivabilityRule = { mayStop: () => true, mayDamage: () => false }

/** The fixture that runs a block's workload on an embedded store, with all users in one process. See `RecipeBed`. */
export class LocalBed implements RecipeBed {
  readonly hasRenewalThread = false
  readonly lateMs = 1_500
  readonly #options: BedOptions
  readonly #group: GroupUnderTest
  #app: UserProcess | undefined
  #injector: FaultInjector | undefined
  #successor: NamedProgram | undefined

  constructor(options: BedOptions) {
    this.#options = options
    const { simulation, violated } = options
    this.#group = new GroupUnderTest({ id: 1, founders: [1], nowMs: () => simulation.nowMs, violated })
  }

  get log(): CommittedLog {
    return this.#group.log
  }

  get steps(): number {
    return this.#group.view.steps
  }

  /** Users and observers share the process, so they end together. */
  get areUsersDone(): boolean {
    return this.#app?.isDone === true
  }

  get areObserversDone(): boolean {
    return this.areUsersDone
  }

  start(users: readonly NamedProgram[], observers: readonly NamedProgram[]): void {
    const { simulation, configuration } = this.#options
    const processOptions: UserProcessOptions = {
      ...this.#options,
      openStore: (world, _name, failed) => this.#open(world, failed),
      mayEnd: isDiskFailure,
    }
    this.#app = new UserProcess(processOptions, 'app', [...users, ...observers])
    this.#injector = new FaultInjector(simulation, {
      processes: [this.#app.process],
      plan: configuration.faultPlan,
      rule,
    })
    this.#injector.start()
  }

  heal(): void {
    this.#injector?.heal()
  }

  enter(first: NamedProgram): void {
    this.#app?.restartWith([first])
  }

  queue(next: NamedProgram): void {
    this.#successor = next
  }

  killFirst(): void {
    if (this.#successor !== undefined) this.#app?.restartWith([this.#successor])
  }

  killNext(): void {
    this.#app?.restartWith([{ name: 'nobody', program: () => new Promise(() => {}) }])
  }

  handOverPartitions(): void {}

  faults(): Record<string, number> {
    return countsOf(this.#injector?.counts ?? new Map())
  }

  reached(): Record<string, number> {
    return { restarts: (this.#app?.process.startCount ?? 1) - 1 }
  }

  async #open(world: World, failed: (error: unknown) => void): Promise<Store> {
    const { snapshotEntries, snapshotAgeMs, keepRevisions, segmentBytes, snapshotBlockBytes, log } =
      this.#options.configuration.store
    let store: LocalStore | undefined
    const observer = this.#group.observe(1, { model: () => store?.host.model, isFull: () => false })
    store = await openLocalStore({
      world,
      directory: 'store',
      snapshotEntries,
      snapshotAgeMs,
      keepRevisions,
      log,
      files: { segmentBytes, snapshotBlockBytes, spaceLowBytes: segmentBytes },
      observer: { ...observer, failed },
    })
    return store
  }
}
