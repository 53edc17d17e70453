import type { World } from '../../core/contracts/world.ts'
import type { RecentQuantile } from './recent-quantile.ts'

const tickMs = 3
/** A tick that takes longer than this was delayed by a busy processor. */
const maxTickMs = 5
/** This many slow writes are ignored, even if there are few others. */
const outliers = 2

/** Times a write, without the time in which this process could not run: a busy process sees a fast write end late. */
export async function diskWaitMs(
  { clock, timers }: Pick<World, 'clock' | 'timers'>,
  write: () => Promise<void>,
): Promise<number> {
  let waitedMs = 0
  let lastMs = clock.monotonicMs()
  const count = (): void => {
    const nowMs = clock.monotonicMs()
    waitedMs += nowMs - lastMs <= maxTickMs ? nowMs - lastMs : tickMs
    lastMs = nowMs
  }
  const tick = (): void => {
    count()
    timer = timers.after(tickMs, tick)
  }
  let timer = timers.after(tickMs, tick)
  try {
    await write()
  } finally {
    timer.cancel()
  }
  count()
  return waitedMs
}

/** The 99th percentile, but without the slowest two writes, which would otherwise decide it for a small sample. */
export function usualWaitMs(waits: RecentQuantile): number {
  return waits.count <= outliers ? 0 : (waits.at(Math.min(0.99, 1 - (outliers + 0.5) / waits.count)) ?? 0)
}
