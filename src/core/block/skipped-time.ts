import type { Clock, World } from '../contracts/world.ts'

/** The clock of a workflow test. */
export interface SkippingClock extends Clock {
  readonly skip?: (ms: number) => void
  readonly realTimers?: World['timers']
}

/** Timers that leave a test's clock alone. Whether they fire depends on the machine's speed, and a test's times must not. */
export function housekeepingTimers(world: World): World['timers'] {
  const clock: SkippingClock = world.clock
  return clock.realTimers ?? world.timers
}
