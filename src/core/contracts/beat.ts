import type { Clock } from './world.ts'

/** Batches leave at multiples of their period on the wall clock. So reads and writes share a packet, and processes share a sync. */
export function untilBeatMs(clock: Clock, periodMs: number, lagMs = 0): number {
  return periodMs === 0 ? 0 : periodMs - ((clock.wallMs() + periodMs - lagMs) % periodMs)
}
