import type { World } from '../../core/contracts/world.ts'

const sliceMs = 4
const maxSteps = 8

/** Runs long work a few steps per event loop turn. Returns its result, or `undefined` if `isWanted` ended it early. */
export async function runInSlices<T>(
  world: World,
  work: Iterator<void, T>,
  isWanted: () => boolean,
): Promise<{ readonly value: T } | undefined> {
  while (isWanted()) {
    const startedMs = world.clock.monotonicMs()
    for (let steps = 0; steps < maxSteps; steps++) {
      const step = work.next()
      if (step.done === true) return step
      if (world.clock.monotonicMs() - startedMs >= sliceMs) break
    }
    world.onProgress?.()
    await new Promise<void>((resolve) => world.timers.immediate(resolve))
  }
  return undefined
}
