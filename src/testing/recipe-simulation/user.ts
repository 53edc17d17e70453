import { prefixRange } from '../../core/base/bytes.ts'
import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { Simulation } from '../world/simulation.ts'
import type { RecipeObservations } from './recipe-observations.ts'
import { attempt, think } from '../store-simulation/client-calls.ts'
import type { WorkloadConfiguration } from './workload-configuration.ts'

/** The error codes for a lease that has ended, which faults may cause at any time. */
export const leaseLossCodes = ['lost', 'lease-not-found']
/** The error codes for a lock or leadership that was lost. Its fenced writes may also be refused. */
export const lossCodes = [...leaseLossCodes, 'stale-token']

/** The parts of a user that a block's service needs. */
export type UserParts = Pick<User, 'store' | 'world' | 'keeper'>

/** What all users of one run share. */
export interface SharedByUsers {
  readonly simulation: Simulation
  readonly configuration: WorkloadConfiguration
  readonly observations: RecipeObservations
  /** `isStopping` asks the users to finish, and `isClosing` then asks the observers. */
  readonly phase: { isStopping: boolean; isClosing: boolean }
}

/** The program of a user or observer. It must return once `isStopping()` or, in an observer, `isClosing()` holds. */
export type UserProgram = (user: User) => Promise<void>

/** A simulated client of a block, with the ways to call, wait and report that the programs of all workloads use. */
export class User {
  readonly world: World
  readonly store: Store
  /** Its own lease keeper, or one that it shares with the other users of its process. */
  readonly keeper: LeaseKeeper
  /** Unique to this start of the process. */
  readonly name: string
  readonly process: string
  readonly random: SeededRandom
  readonly configuration: WorkloadConfiguration
  /** The TTL of its locks and leases. */
  readonly ttlMs: number
  readonly observations: RecipeObservations
  /** The true simulated time, which clock faults do not affect. */
  readonly nowMs: () => number
  /** True once the users are asked to finish. */
  readonly isStopping: () => boolean
  /** True once the observers are asked to finish. That is after the users, when nothing changes any more. */
  readonly isClosing: () => boolean

  constructor(name: string, process: string, parts: UserParts, run: SharedByUsers) {
    this.world = parts.world
    this.store = parts.store
    this.keeper = parts.keeper
    this.name = name
    this.process = process
    this.random = run.simulation.random(`user/${name}`)
    this.configuration = run.configuration
    this.ttlMs = run.configuration.ttlMs
    this.observations = run.observations
    this.nowMs = () => run.simulation.nowMs
    this.isStopping = () => run.phase.isStopping
    this.isClosing = () => run.phase.isClosing
  }

  get parts(): UserParts {
    return { store: this.store, world: this.world, keeper: this.keeper }
  }

  /** Fails the run with a violation of this invariant. */
  violated(invariant: string, message: string): void {
    this.observations.violated(invariant, message)
  }

  /** Resolves with `undefined` if the call fails in a way that faults explain, or with one of `codes`. */
  tried<T>(call: () => Promise<T>, codes?: readonly string[]): Promise<T | undefined> {
    return attempt(this, call, codes)
  }

  /** Like {@link User.tried}, but resolves with whether the call succeeded. */
  async succeeded(call: () => Promise<unknown>, codes?: readonly string[]): Promise<boolean> {
    return (await this.tried(() => call().then(() => true), codes)) === true
  }

  /** Retries until the call succeeds. See {@link insisted}. */
  insisted<T>(call: () => Promise<T>): Promise<T> {
    return insisted(this, call)
  }

  async countKeys(prefix: string): Promise<number> {
    return (await this.store.range({ ...prefixRange(prefix), countOnly: true })).count
  }

  pause(delayMs: number, signal?: AbortSignal): Promise<void> {
    return pause(this.world, delayMs, signal)
  }

  /** Pauses for a random time between two operations. */
  rest(): Promise<void> {
    return think(this, this.configuration.thinkMsMean)
  }

  /** Repeats `once` until the user is asked to stop. After each round it rests, and then pauses for `extraMs`. */
  async repeat(once: () => Promise<unknown>, extraMs = 0): Promise<void> {
    while (!this.isStopping()) {
      await once()
      await this.rest()
      if (extraMs > 0) await this.pause(extraMs)
    }
  }

  /** Like {@link User.repeat}, and then closes the service. */
  async repeatWith<Service extends { close(): Promise<unknown> }>(
    service: Service,
    once: (service: Service) => Promise<unknown>,
    extraMs = 0,
  ): Promise<void> {
    await this.repeat(() => once(service), extraMs)
    await service.close()
  }

  /** Holds a lock or lease for a random time, and calls `step` now and then, for as long as `isHeld()`. */
  async useWhile(isHeld: () => boolean, step: () => Promise<unknown> = async () => {}): Promise<void> {
    const { holdMsMean } = this.configuration
    const endMs = this.nowMs() + Math.min(2, this.random.exponential(1)) * holdMsMean
    while (this.nowMs() < endMs && isHeld() && !this.isStopping()) {
      await step()
      await this.pause(this.random.exponential(holdMsMean / 4))
    }
  }

  /** Waits until observers may end. */
  async untilClosing(): Promise<void> {
    while (!this.isClosing()) await this.pause(100)
  }

  /** Closes the service once observers may end. That ends the loops that read from it, so only then may they fail. */
  async observeWith(
    service: { close(): Promise<unknown> },
    loops: readonly Promise<void>[] = [],
  ): Promise<void> {
    const failed = (error: unknown): void => {
      if (!this.isClosing()) throw error
    }
    const ended = Promise.all(loops.map((loop) => loop.catch(failed)))
    await this.untilClosing()
    await service.close()
    await ended
  }
}

/** Retries until the call succeeds. It is meant for the time after all faults have ended. */
export async function insisted<T>({ world }: Pick<User, 'world'>, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      // An error that is not retryable waits twice as long.
      if (!asAlthingError(error).retryable) await pause(world, 50)
      await pause(world, 50)
    }
  }
}
