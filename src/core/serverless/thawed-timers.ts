import { decorated } from '../base/decorated.ts'
import type { Timers, World } from '../contracts/world.ts'

/** A timer that fires this late was frozen with its process. */
const frozenMs = 1_000
const graceMs = 200

/**
 * Timers for a serverless process. After a freeze, timeouts would fire before the answers that came meanwhile are
 * read, and each call in flight would report an outage. These timers then wait a moment longer, once.
 */
export function thawedTimers({ clock, timers }: Pick<World, 'clock' | 'timers'>): Timers {
  const after: Timers['after'] = (delayMs, callback, isAwaited) => {
    const lateMs = clock.monotonicMs() + delayMs + frozenMs
    const fire = (): void => {
      if (clock.monotonicMs() < lateMs) callback()
      else timer = timers.after(Math.min(delayMs, graceMs), callback, isAwaited)
    }
    let timer = timers.after(delayMs, fire, isAwaited)
    return { cancel: () => timer.cancel() }
  }
  return decorated(timers, { after })
}
