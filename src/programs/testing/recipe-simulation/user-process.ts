import { clientOn } from '../../../blocks/althing.ts'
import { createDeferred } from '../../../core/base/deferred.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { BedOptions } from './recipe-bed.ts'
import type { UserProgram } from '../../../testing/recipe-simulation/user.ts'

export interface NamedProgram {
  readonly name: string
  readonly program: UserProgram
}

export interface UserProcessOptions extends BedOptions {
  /** The store as this process has it. What it calls `failed` with ends the process. */
  openStore(world: World, name: string, failed: (error: unknown) => void): Promise<Store>
  /** True when the process may end by itself for this. */
  mayEnd(error: unknown): boolean
}

/** One process with users in it. Started anew after a crash, their programs begin again under new names. */
export class UserProcess {
  readonly process: SimulatedProcess
  readonly #options: UserProcessOptions
  readonly #name: string
  #programs: readonly NamedProgram[]
  #left = 0

  constructor(options: UserProcessOptions, name: string, programs: readonly NamedProgram[]) {
    this.#options = options
    this.#name = name
    this.#programs = programs
    this.process = options.simulation.process(name, (world) => this.#run(world), {
      acceptExit: ({ error }) => options.mayEnd(error),
    })
  }

  /** All programs came to their end in the present life of the process. */
  get isDone(): boolean {
    return this.process.isRunning && this.#left === 0
  }

  /** Kills the process, and starts it with other users in it. */
  restartWith(programs: readonly NamedProgram[]): void {
    this.process.crash('kill')
    this.#programs = programs
    this.#left = programs.length
    this.process.start()
  }

  async #run(base: World): Promise<void> {
    const { died, openStore } = this.#options
    const programs = this.#programs
    this.#left = programs.length
    void this.process.exited.then(() => {
      this.#left = programs.length
      for (const { name } of programs) died(name)
    })
    const failed = createDeferred<never>()
    failed.promise.catch(() => {})
    const { engine, maxOutage, maxStallMs: maxStall, sharesKeeper } = this.#options.configuration
    const store = await openStore(base, this.#name, (error) => failed.reject(error))
    const scheme = engine === 'local' ? 'file' : 'althing'
    const { althing, parts } = clientOn({ store, world: base }, scheme, {
      url: `${scheme}:`,
      maxOutage,
      maxStall,
    })
    const running = programs.map(async (each, at) => {
      // A service that is built by hand has a keeper of its own.
      const own = sharesKeeper || at === 0 ? undefined : new LeaseKeeper(store, parts.world, { maxStall })
      await this.#runOne(each, parts.world, store, own ?? parts.keeper)
      await own?.close()
      this.#left--
    })
    await Promise.race([Promise.all(running), failed.promise])
    await althing.close()
  }

  async #runOne(
    { name, program }: NamedProgram,
    world: World,
    store: Store,
    keeper: LeaseKeeper,
  ): Promise<void> {
    const { simulation, configuration, observations, phase } = this.#options
    const life = `${name}.${this.process.startCount}`
    await program({
      world,
      store,
      keeper,
      name: life,
      process: this.#name,
      random: simulation.random(`user/${life}`),
      configuration,
      observations,
      nowMs: () => simulation.nowMs,
      isStopping: () => phase.isStopping,
      isClosing: () => phase.isClosing,
    })
  }
}
