import type { Clock } from '../core/contracts/world.ts'

/** The real clock. It uses `process.hrtime`, which unlike `performance.now` has the same origin in all threads. */
export class NodeClock implements Clock {
  monotonicMs(): number {
    const time = process.hrtime()
    return time[0] * 1_000 + time[1] / 1_000_000
  }

  wallMs(): number {
    return Date.now()
  }

  idleMs(): number {
    // `nodeTiming` is missing in a browser, and under a test's fake timers.
    const { nodeTiming } = performance as { readonly nodeTiming?: { readonly idleTime: number } }
    return nodeTiming?.idleTime ?? this.monotonicMs()
  }
}
