import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { RecipeObservations } from './recipe-observations.ts'
import { attempt, think } from '../store-simulation/client-calls.ts'
import type { WorkloadConfiguration } from './workload-configuration.ts'

/** The parts of a user that a block's service needs. */
export function partsOf({ store, world, keeper }: User): Pick<User, 'store' | 'world' | 'keeper'> {
  return { store, world, keeper }
}

/** A simulated client of a block, as the workload's program sees it. */
export interface User {
  readonly world: World
  readonly store: Store
  /** Its own lease keeper, or one that it shares with the other users of its process. */
  readonly keeper: LeaseKeeper
  /** Unique to this start of the process. */
  readonly name: string
  readonly process: string
  readonly random: SeededRandom
  readonly configuration: WorkloadConfiguration
  readonly observations: RecipeObservations
  /** The true simulated time, which clock faults do not affect. */
  nowMs(): number
  /** True once the users are asked to finish. */
  isStopping(): boolean
  /** True once the observers are asked to finish. That is after the users, when nothing changes any more. */
  isClosing(): boolean
}

/** It must return once `isStopping()` or, in an observer, `isClosing()` holds. */
export type UserProgram = (user: User) => Promise<void>

/** Resolves with `undefined` if the call fails in a way that faults explain, or with one of `codes`. */
export const tried = attempt

/** Like {@link tried}, but resolves with whether the call succeeded. */
export async function succeeded(
  user: User,
  call: () => Promise<unknown>,
  codes?: readonly string[],
): Promise<boolean> {
  return (await tried(user, () => call().then(() => true), codes)) === true
}

/** Retries until the call succeeds. It is meant for the time after all faults have ended. */
export async function insisted<T>(user: Pick<User, 'world'>, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      // An error that is not retryable waits twice as long.
      if (!asAlthingError(error).retryable) await pause(user.world, 50)
      await pause(user.world, 50)
    }
  }
}

/** Pauses between two of a user's operations. */
export function rest(user: User): Promise<void> {
  return think(user, user.configuration.thinkMsMean)
}

/** Repeats `once` until the user is asked to stop, and then closes the service. */
export async function repeatedly<Service extends { close(): Promise<unknown> }>(
  user: User,
  service: Service,
  once: (service: Service) => Promise<unknown>,
): Promise<void> {
  while (!user.isStopping()) {
    await once(service)
    await rest(user)
  }
  await service.close()
}

/** Holds a lock or lease for a random time, and calls `step` now and then, for as long as `isHeld()`. */
export async function useWhile(
  user: User,
  isHeld: () => boolean,
  step: () => Promise<unknown> = async () => {},
): Promise<void> {
  const { random, configuration, world } = user
  const endMs = user.nowMs() + Math.min(2, random.exponential(1)) * configuration.holdMsMean
  while (user.nowMs() < endMs && isHeld() && !user.isStopping()) {
    await step()
    await pause(world, random.exponential(configuration.holdMsMean / 4))
  }
}

/** Waits until observers may end. */
export async function untilClosing(user: User): Promise<void> {
  while (!user.isClosing()) await pause(user.world, 100)
}
