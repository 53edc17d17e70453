import { asAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { SeededRandom } from '../world/seeded-random.ts'
import type { Observations } from './observations.ts'

/** Waits for a random time with this mean. It is capped at four times that, since the end of a run waits for it. */
export function think(
  { world, random }: { world: World; random: SeededRandom },
  meanMs: number,
): Promise<void> {
  return pause(world, Math.min(random.exponential(meanMs), 4 * meanMs))
}

/** The failures that faults explain. Any other is a bug. */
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

/** Resolves with `undefined` if the call fails. A failure that neither faults nor `codes` explain fails the run. */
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
