import { LatencyHistogram } from '../../apps/agora/src/load/latency-histogram.ts'
import type { LoadLine } from '../../apps/agora/src/load/load-line.ts'
import { sum } from './process-meter.ts'

export interface Percentiles {
  readonly p50: number
  readonly p99: number
  readonly p999: number
  readonly max: number
}

/** What all load processes saw in a span of whole seconds. Times are in milliseconds. */
export interface Span {
  readonly seconds: number
  readonly due: number
  readonly answered: number
  readonly writes: number
  readonly retries: number
  readonly pushed: number
  /** Failures noticed in the span, whenever they were due. */
  readonly errors: number
  /** Of the interactions that were due in the span: those that failed, and those that succeeded after more than 1 s. */
  readonly failed: number
  readonly slow: number
  /** Seconds in which under 99 % of the interactions that were due succeeded in the end, or none was due. */
  readonly badSeconds: number
  /** Seconds in which an interaction was due that was slow or failed. */
  readonly troubledSeconds: number
  readonly latency: Percentiles
  readonly pushDelay: Percentiles
  readonly onlinePushDelay: Percentiles
  readonly maxLagMs: number
  /** At the end. */
  readonly online: number
  readonly sockets: number
}

/** Keeps the lines of all load processes, and adds them up. Percentiles come from merged histograms. */
export class Ledger {
  readonly #lines = new Map<number, LoadLine[]>()
  readonly #trouble = new Map<number, { slow: number; failed: number }>()

  add(line: LoadLine): void {
    this.#lines.set(line.atMs, [...this.at(line.atMs), line])
    for (const [atMs, slow, failed] of line.trouble) {
      const before = this.#trouble.get(atMs) ?? { slow: 0, failed: 0 }
      this.#trouble.set(atMs, { slow: before.slow + slow, failed: before.failed + failed })
    }
  }

  /** The lines of the second that ends then. */
  at(atMs: number): readonly LoadLine[] {
    return this.#lines.get(atMs) ?? []
  }

  /** Any percentile of a span's latency. */
  latency(fromMs: number, toMs: number, percentile: number): number {
    const lines = endsOf(fromMs, toMs).flatMap((atMs) => this.at(atMs))
    return merged(lines, 'histogram').percentile(percentile)
  }

  /** Both are whole seconds of the wall clock. Failures of the last 10 s may be unknown yet. */
  span(fromMs: number, toMs: number): Span {
    const ends = endsOf(fromMs, toMs)
    const lines = ends.flatMap((atMs) => this.at(atMs))
    const total = (
      name: 'due' | 'answered' | 'writes' | 'errors' | 'retries' | 'pushed' | 'online' | 'sockets',
      of: readonly LoadLine[] = lines,
    ) => sum(of.map((line) => line[name]))
    const seconds = ends.map((atMs) => ({
      slow: 0,
      failed: 0,
      ...this.#trouble.get(atMs),
      due: total('due', this.at(atMs)),
    }))
    return {
      seconds: ends.length,
      due: total('due'),
      answered: total('answered'),
      writes: total('writes'),
      errors: total('errors'),
      retries: total('retries'),
      pushed: total('pushed'),
      failed: sum(seconds.map(({ failed }) => failed)),
      slow: sum(seconds.map(({ slow }) => slow)),
      badSeconds: seconds.filter(({ due, failed }) => due === 0 || failed > due / 100).length,
      troubledSeconds: seconds.filter(({ slow, failed }) => slow + failed > 0).length,
      latency: percentilesOf(lines, 'histogram'),
      pushDelay: percentilesOf(lines, 'pushDelay'),
      onlinePushDelay: percentilesOf(lines, 'onlinePushDelay'),
      maxLagMs: lines.reduce((max, line) => Math.max(max, line.maxLagMs), 0),
      online: total('online', this.at(toMs)),
      sockets: total('sockets', this.at(toMs)),
    }
  }
}

function endsOf(fromMs: number, toMs: number): number[] {
  return Array.from({ length: (toMs - fromMs) / 1_000 }, (_, i) => fromMs + (i + 1) * 1_000)
}

type HistogramName = 'histogram' | 'pushDelay' | 'onlinePushDelay'

function merged(lines: readonly LoadLine[], name: HistogramName): LatencyHistogram {
  const all = new LatencyHistogram()
  for (const line of lines) all.merge(LatencyHistogram.fromJSON(line[name] ?? line.pushDelay))
  return all
}

function percentilesOf(lines: readonly LoadLine[], name: HistogramName): Percentiles {
  const all = merged(lines, name)
  return { p50: all.percentile(50), p99: all.percentile(99), p999: all.percentile(99.9), max: all.max }
}
