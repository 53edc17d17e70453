import { reportFailure } from '../contracts/background-failure.ts'
import type { Duty } from '../contracts/shifts.ts'
import type { World } from '../contracts/world.ts'

/** Creates a housekeeping duty for serverless calls. It runs at most once in `everyMs`, and never fails a call. */
export function upkeepDuty(
  world: World,
  everyMs: number,
  work: (signal: AbortSignal) => Promise<unknown>,
): Duty {
  let dueMs = -Infinity
  return {
    async look(signal) {
      const nowMs = world.clock.monotonicMs()
      if (nowMs < dueMs) return Infinity
      dueMs = nowMs + everyMs
      await work(signal).catch((error: unknown) =>
        reportFailure(world, 'background maintenance failed; a later call of work() repeats it', error),
      )
      world.shifts?.changed()
      return Infinity
    },
  }
}
