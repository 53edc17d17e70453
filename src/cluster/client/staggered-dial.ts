import type { Timer, Timers } from '../../core/contracts/world.ts'

/** The next attempt starts this long after the previous one, or at once if that fails. */
export const staggerMs = 100
/** The most attempts in flight at once. */
const maxAtOnce = 8

/**
 * Dials `candidates` in order, each shortly after the last, until one succeeds ("happy eyeballs", RFC 8305, section
 * 5). A dead address thus costs 100 ms, not a whole timeout. `dial` owns any connections that succeed later. Rejects
 * with all errors if every attempt fails.
 */
export function dialStaggered<T>(
  timers: Timers,
  candidates: readonly string[],
  dial: (candidate: string) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const failures: unknown[] = []
    let next = 0
    let inFlight = 0
    let isDone = false
    let timer: Timer | undefined

    const dialNext = (): void => {
      timer?.cancel()
      timer = undefined
      const candidate = candidates[next]
      if (isDone || candidate === undefined || inFlight >= maxAtOnce) return
      next++
      inFlight++
      dial(candidate).then(succeed, fail)
      if (next < candidates.length) timer = timers.after(staggerMs, dialNext)
    }
    const succeed = (value: T): void => {
      isDone = true
      timer?.cancel()
      resolve(value)
    }
    const fail = (error: unknown): void => {
      inFlight--
      failures.push(error)
      if (isDone) return
      if (failures.length === candidates.length)
        reject(new AggregateError(failures, 'could not connect to any of the addresses'))
      else dialNext()
    }
    if (candidates.length === 0) reject(new AggregateError([], 'there is no address to connect to'))
    else dialNext()
  })
}
