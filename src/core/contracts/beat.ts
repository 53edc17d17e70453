// Aligns periodic work on common instants, so that it shares wake-ups, packets and disk syncs.
import type { Clock, Timers, World } from './world.ts'

/** Returns the delay until the next multiple of the period on the wall clock, which all processes share. */
export function untilBeatMs(clock: Clock, periodMs: number, lagMs = 0): number {
  return periodMs === 0 || clock.isFake ? 0 : periodMs - ((clock.wallMs() + periodMs - lagMs) % periodMs)
}

/** Returns the delay until the next multiple of the period on the monotonic clock, which differs between machines. */
export function untilTickMs(clock: Pick<Clock, 'monotonicMs'>, periodMs: number): number {
  // Rounding must not give the current tick again.
  const marginMs = 0.5
  return periodMs + marginMs - ((clock.monotonicMs() + marginMs) % periodMs)
}

/** Timers for `every`, whose pauses end on the ticks of {@link untilTickMs}. */
export function onTicks(world: Pick<World, 'clock' | 'timers'>): Pick<Timers, 'after'> {
  const { clock, timers } = forUpkeep(world)
  // A native timer may fire up to a millisecond early, which would cost a second wake-up.
  return { after: (periodMs, callback) => timers.after(untilTickMs(clock, periodMs) + 1, callback) }
}

/**
 * Returns the world for heartbeats, polls and sweeps. Under fake timers they skip rounds, so that a test can skip
 * days. A poll that waits for a known time passes it as `withinMs`, and is not late for that.
 */
export function forUpkeep<Given extends Pick<World, 'timers'>>(world: Given, withinMs = Infinity): Given {
  return world.timers.upkeep === undefined ? world : { ...world, timers: world.timers.upkeep(withinMs) }
}
