import { asAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { Observations } from './observations.ts'

/** Waits a while that is drawn around the mean, and is at most four times as long: the end of a run waits for it. */
export function think(
  { world, random }: { world: World; random: SeededRandom },
  meanMs: number,
): Promise<void> {
  return pause(world, Math.min(random.exponential(meanMs), 4 * meanMs))
}

/** Failures that a client must be ready for. All others are defects. */
const expected: ReadonlySet<string> = new Set([
  'timeout',
  'unavailable',
  'overloaded',
  'closed',
  'node-failed',
  'session-expired',
  'aborted',
  'no-space',
])

/** Runs `call`; `undefined` when it failed in a way that a client must be ready for, or with one of `codes`. */
export async function attempt<T>(
  { observations, name }: { readonly name: string; readonly observations: Pick<Observations, 'violated'> },
  call: () => Promise<T>,
  codes: readonly string[] = [],
): Promise<T | undefined> {
  try {
    return await call()
  } catch (error) {
    const { code, message } = asAlthingError(error)
    if (!expected.has(code) && !codes.includes(code)) {
      observations.violated(
        'expected-failures',
        `${name} got an error that no injected fault explains: ${message} [${code}]`,
      )
    }
    return undefined
  }
}
