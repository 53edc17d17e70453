import type { Clock } from '../core/contracts/world.ts'

/** `process.hrtime` has one origin for all threads; `performance.now` has one for each. */
export class NodeClock implements Clock {
  monotonicMs(): number {
    const [seconds, nanoseconds] = process.hrtime()
    return seconds * 1_000 + nanoseconds / 1_000_000
  }

  wallMs(): number {
    return Date.now()
  }

  idleMs(): number {
    // It is missing in a browser, and under a test's fake timers.
    const { nodeTiming } = performance as { readonly nodeTiming?: { readonly idleTime: number } }
    return nodeTiming?.idleTime ?? this.monotonicMs()
  }
}
