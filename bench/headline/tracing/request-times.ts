import { subscribe } from 'node:diagnostics_channel'
import type { ServerResponse } from 'node:http'
import { type EventLoopUtilization, performance } from 'node:perf_hooks'

/** In milliseconds since 1970. */
export interface Window {
  readonly sinceMs: number
  readonly untilMs: number
}

/** What a process knows without traces: the figures of a dashboard, and the lines of its log. */
export interface PlainFigures {
  readonly meanMs: number
  /** Requests that took longer than {@link slowMs}: it logs these. */
  readonly slow: number
}

export interface WorkerFigures extends PlainFigures {
  /** Share of the time in which the event loop was busy: 0..1. */
  readonly busyShare: number
}

interface TimedRequest {
  readonly atMs: number
  readonly durationMs: number
}

/** Many servers log what takes longer. */
const slowMs = 100
const sampleEveryMs = 100
/** Of requests and of samples; the oldest leave. */
const maxRemembered = 10_000

/** Counts the requests that began in the window, as a report of traces does. */
export function figuresOf(requests: readonly TimedRequest[], { sinceMs, untilMs }: Window): PlainFigures {
  const own = requests.filter(({ atMs }) => atMs >= sinceMs && atMs <= untilMs)
  return {
    meanMs: own.reduce((sum, { durationMs }) => sum + durationMs, 0) / Math.max(1, own.length),
    slow: own.filter(({ durationMs }) => durationMs > slowMs).length,
  }
}

/** Times the event loop of this process, and the requests that Node.js's server answers in it. */
export class RequestTimes {
  readonly #requests: TimedRequest[] = []
  readonly #samples: { readonly atMs: number; readonly loop: EventLoopUtilization }[] = []

  constructor() {
    setInterval(() => {
      remember(this.#samples, { atMs: Date.now(), loop: performance.eventLoopUtilization() })
    }, sampleEveryMs).unref()
    subscribe('http.server.request.start', (message) => {
      const { response } = message as { readonly response: ServerResponse }
      const atMs = Date.now()
      response.once('finish', () => remember(this.#requests, { atMs, durationMs: Date.now() - atMs }))
    })
  }

  within(window: Window): WorkerFigures {
    const before = this.#samples.findLast(({ atMs }) => atMs <= window.sinceMs)?.loop
    const after = this.#samples.find(({ atMs }) => atMs >= window.untilMs)?.loop
    const { utilization } = performance.eventLoopUtilization(
      after ?? performance.eventLoopUtilization(),
      before,
    )
    return { ...figuresOf(this.#requests, window), busyShare: utilization }
  }
}

function remember<T>(all: T[], item: T): void {
  if (all.push(item) > maxRemembered) all.shift()
}
