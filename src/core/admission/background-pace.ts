import { detached } from '../base/async-context.ts'
import type { World } from '../contracts/world.ts'

/** This many tasks may always run, so that a busy process slows its background work but never stops it. */
export const minBackgroundTasks = 8
const checkEveryMs = 10
/** The event loop is behind if it has worked this long between two checks. Lateness would not do: idle timers vary too. */
const maxBusyMs = 15
/** The share of the running tasks by which one check moves the limit. */
const stepShare = 0.05

/**
 * Limits how many background tasks run at once, so that the event loop stays quick for other work. A request needs
 * many turns of the loop, and each turn lasts as long as the work that is ready. So while the loop is behind, tasks
 * that end are not replaced. While it keeps up, more tasks begin. Tasks that merely wait thus cost no limit.
 */
export class BackgroundPace {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #waiting: (() => void)[] = []
  #running = 0
  #limit = minBackgroundTasks
  #isChecking = false

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
  }

  /** Runs the task when its turn comes. Tasks begin in order. The caller bounds how many wait. */
  async run(task: () => Promise<void>): Promise<void> {
    if (this.#running < this.#limit) this.#running++
    else {
      const turn = Promise.withResolvers<void>()
      this.#waiting.push(turn.resolve)
      this.#checkSoon()
      await turn.promise
    }
    try {
      await task()
    } finally {
      this.#running--
      this.#admit()
    }
  }

  /** Checks go on while tasks wait, or more than the minimum run. */
  #checkSoon(): void {
    if (this.#isChecking) return
    this.#isChecking = true
    const { clock, timers } = this.#world
    const busyMs = (): number => (clock.idleMs === undefined ? 0 : clock.monotonicMs() - clock.idleMs())
    const busyBeforeMs = busyMs()
    const check = (): void => {
      const step = Math.ceil(stepShare * this.#running)
      const isBehind = busyMs() - busyBeforeMs > maxBusyMs
      this.#limit = Math.max(minBackgroundTasks, this.#running + (isBehind ? -2 * step : step))
      this.#isChecking = false
      this.#admit()
      if (this.#waiting.length > 0 || this.#running > minBackgroundTasks) this.#checkSoon()
    }
    detached(() => timers.after(checkEveryMs, check))
  }

  #admit(): void {
    while (this.#running < this.#limit && this.#waiting.length > 0) {
      this.#running++
      this.#waiting.shift()?.()
    }
  }
}
