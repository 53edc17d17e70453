import type { Clock, World } from '../contracts/world.ts'

/** The time-skipping clock of a workflow test. */
export interface SkippingClock extends Clock {
  readonly skip?: (ms: number) => void
  readonly realTimers?: World['timers']
}

/** Returns timers that do not advance a test's clock, so that its times do not depend on the machine's speed. */
export function housekeepingTimers(world: World): World['timers'] {
  const clock: SkippingClock = world.clock
  return clock.realTimers ?? world.timers
}
