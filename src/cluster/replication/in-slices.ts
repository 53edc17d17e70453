import type { World } from '../../core/contracts/world.ts'

const sliceMs = 4
const maxSteps = 8

/** Runs long work a few steps per event loop turn, until it ends or `isWanted` returns false. Rejects if it throws. */
export async function runInSlices(
  world: World,
  work: Iterator<void>,
  isWanted: () => boolean,
): Promise<void> {
  while (isWanted()) {
    const startedMs = world.clock.monotonicMs()
    for (let steps = 0; steps < maxSteps; steps++) {
      if (work.next().done === true) return
      if (world.clock.monotonicMs() - startedMs >= sliceMs) break
    }
    world.onProgress?.()
    await new Promise<void>((resolve) => world.timers.immediate(resolve))
  }
}
