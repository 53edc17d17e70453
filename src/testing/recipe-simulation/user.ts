import { asAlthingError } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { RecipeObservations } from './recipe-observations.ts'
import { attempt, think } from '../store-simulation/client-calls.ts'
import type { WorkloadConfiguration } from './workload-configuration.ts'

/** What a service needs of a user. */
export function partsOf({ store, world, keeper }: User): Pick<User, 'store' | 'world' | 'keeper'> {
  return { store, world, keeper }
}

/** What a user's program gets. */
export interface User {
  readonly world: World
  readonly store: Store
  /** Its own, or one that it shares with the others of its process. */
  readonly keeper: LeaseKeeper
  /** Of this life of the process: never the same twice. */
  readonly name: string
  readonly process: string
  readonly random: SeededRandom
  readonly configuration: WorkloadConfiguration
  readonly observations: RecipeObservations
  /** True time. */
  nowMs(): number
  /** Users are asked to come to an end. */
  isStopping(): boolean
  /** Observers are: after the users, when nothing changes any more. */
  isClosing(): boolean
}

/** Ends when it is asked to. */
export type UserProgram = (user: User) => Promise<void>

/** Runs `call`; `undefined` when it failed in a way that a user must be ready for, or with one of `codes`. */
export function tried<T>(
  user: User,
  call: () => Promise<T>,
  codes: readonly string[] = [],
): Promise<T | undefined> {
  return attempt(user, call, codes)
}

/** As {@link tried}, for calls without an answer. */
export async function succeeded(
  user: User,
  call: () => Promise<unknown>,
  codes?: readonly string[],
): Promise<boolean> {
  return (await tried(user, () => call().then(() => true), codes)) === true
}

/** Does it again until it is done: for what comes after the end of all faults. */
export async function insisted<T>(user: Pick<User, 'world'>, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!asAlthingError(error).retryable) await pause(user.world, 50)
      await pause(user.world, 50)
    }
  }
}

export function rest(user: User): Promise<void> {
  return think(user, user.configuration.thinkMsMean)
}

/** Does `once` again and again until the user is asked to stop, and closes the service then. */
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

/** Uses a right for a while, in steps, as long as `isHeld` says so. */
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
