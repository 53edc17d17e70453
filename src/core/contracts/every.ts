import type { Timer, Timers } from './world.ts'

/** Like `setInterval`, but each pause starts only when `work` has settled. `work` must not reject. */
export function every(timers: Pick<Timers, 'after'>, pauseMs: number, work: () => unknown): Timer {
  let isCancelled = false
  const arm = (): void => {
    if (!isCancelled) timer = timers.after(pauseMs, run)
  }
  const run = (): void => {
    const result = work()
    if (result instanceof Promise) void result.finally(arm)
    else arm()
  }
  let timer = timers.after(pauseMs, run)
  return {
    cancel() {
      isCancelled = true
      timer.cancel()
    },
  }
}
