import { clientOn } from '../../../blocks/althing.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import type { SimulatedProcess } from '../../../testing/world/simulated-process.ts'
import type { BedOptions } from './recipe-bed.ts'
import { User, type UserProgram } from '../../../testing/recipe-simulation/user.ts'

export interface NamedProgram {
  readonly name: string
  readonly program: UserProgram
}

export interface UserProcessOptions extends BedOptions {
  /** Opens the store for this process. A call of `failed` ends the process. */
  openStore(world: World, name: string, failed: (error: unknown) => void): Promise<Store>
  /** Whether this error is an acceptable reason for the process to exit. */
  mayEnd(error: unknown): boolean
}

/** A simulated process that runs users of a workload. After a crash, their programs start again under new names. */
export class UserProcess {
  readonly process: SimulatedProcess
  readonly #options: UserProcessOptions
  readonly #name: string
  #programs: readonly NamedProgram[]
  #unfinished = 0

  constructor(options: UserProcessOptions, name: string, programs: readonly NamedProgram[]) {
    this.#options = options
    this.#name = name
    this.#programs = programs
    this.process = options.simulation.process(name, (world) => this.#run(world), {
      acceptExit: ({ error }) => options.mayEnd(error),
    })
  }

  /** True once all programs have finished since the process last started. */
  get isDone(): boolean {
    return this.process.isRunning && this.#unfinished === 0
  }

  /** Kills the process, and starts it with other users in it. */
  restartWith(programs: readonly NamedProgram[]): void {
    this.process.crash('kill')
    this.#programs = programs
    this.#unfinished = programs.length
    this.process.start()
  }

  async #run(base: World): Promise<void> {
    const { died, openStore } = this.#options
    const programs = this.#programs
    this.#unfinished = programs.length
    void this.process.exited.then(() => {
      this.#unfinished = programs.length
      for (const { name } of programs) died(name)
    })
    const failed = Promise.withResolvers<never>()
    failed.promise.catch(() => {})
    const { engine, maxOutage, maxStallMs: maxStall, sharesKeeper } = this.#options.configuration
    const store = await openStore(base, this.#name, (error) => failed.reject(error))
    const scheme = engine === 'local' ? 'file' : 'althing'
    const { althing, parts } = clientOn({ store, world: base }, scheme, {
      url: `${scheme}:`,
      maxOutage,
      maxStall,
    })
    const running = programs.map(async ({ name, program }, at) => {
      // Some users get a lease keeper of their own, as a service does that is built by hand.
      const ownKeeper =
        sharesKeeper || at === 0 ? undefined : new LeaseKeeper(store, parts.world, { maxStall })
      const userParts = { world: parts.world, store, keeper: ownKeeper ?? parts.keeper }
      await program(new User(`${name}.${this.process.startCount}`, this.#name, userParts, this.#options))
      await ownKeeper?.close()
      this.#unfinished--
    })
    await Promise.race([Promise.all(running), failed.promise])
    await althing.close()
  }
}
