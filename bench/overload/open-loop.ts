import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { LatencyHistogram } from '../load/latency-histogram.ts'
import { type Client, timeoutMs } from './entry.ts'

export const promptMs = 250
/** A generator that is further behind skips calls, and reports a lower offered rate. */
const maxLagMs = 100
/** The generator reads answers at least this often. */
const turnMs = 2

export interface Stage {
  /** Calls a second. */
  readonly rate: number
  readonly ms: number
}

export interface StageResult {
  /** Calls a second that were really sent. */
  readonly offered: number
  /** Timely answers a second that arrived during the stage. All other fields count calls that started in it. */
  readonly goodput: number
  readonly sent: number
  readonly succeeded: number
  readonly failedPromptly: number
  /** Of the calls that succeeded. */
  readonly p99Ms: number
  readonly failures: Readonly<Record<string, number>>
}

class Tally {
  sent = 0
  succeeded = 0
  arrived = 0
  failedPromptly = 0
  readonly latency = new LatencyHistogram()
  readonly failures: Record<string, number> = {}

  fail(code: string, afterMs: number): void {
    this.failures[code] = (this.failures[code] ?? 0) + 1
    if (afterMs <= promptMs) this.failedPromptly++
  }

  result(ms: number): StageResult {
    const { sent, succeeded, failedPromptly, failures } = this
    const rates = { offered: (sent * 1_000) / ms, goodput: (this.arrived * 1_000) / ms }
    return { ...rates, sent, succeeded, failedPromptly, failures, p99Ms: this.latency.percentileMs(99) }
  }
}

/** Starts calls on schedule, however many are unanswered. The stages follow each other without a pause. */
export async function offer(client: Client, stages: readonly Stage[]): Promise<StageResult[]> {
  const runs = stages.map((stage) => ({ ...stage, tally: new Tally() }))
  const calls = { started: 0, ended: 0 }
  let current: Tally | undefined
  const send = (tally: Tally, plannedAt: number): void => {
    tally.sent++
    client.call(calls.started++).then(
      () => {
        calls.ended++
        const ms = performance.now() - plannedAt
        if (ms > timeoutMs) return tally.fail('late', ms)
        tally.succeeded++
        tally.latency.record(ms)
        if (current !== undefined) current.arrived++
      },
      (error: { readonly code?: unknown }) => {
        calls.ended++
        tally.fail(String(error.code ?? error), performance.now() - plannedAt)
      },
    )
  }
  let end = performance.now()
  for (const { rate, ms, tally } of runs) {
    let due = end
    end += ms
    current = tally
    for (let now = performance.now(); now < end; now = performance.now()) {
      due = Math.max(due, now - maxLagMs)
      for (; due <= now && performance.now() < now + turnMs; due += 1_000 / rate) send(tally, due)
      await (due <= now ? nextTurn() : sleep(Math.min(due, end) - now))
    }
  }
  current = undefined
  while (calls.ended < calls.started && performance.now() < end + timeoutMs) await sleep(20)
  return runs.map(({ tally, ms }) => tally.result(ms))
}

export interface Saturation {
  readonly succeeded: number
  readonly failed: number
  readonly rate: number
}

/** Closed loop: each caller waits for its answer before it calls again. */
export async function saturate(client: Client, callers: number, ms: number): Promise<Saturation> {
  const start = performance.now()
  let sent = 0
  let failed = 0
  const loop = async (): Promise<void> => {
    while (performance.now() < start + ms) await client.call(sent++).catch(() => failed++)
  }
  await Promise.all(Array.from({ length: callers }, loop))
  const succeeded = sent - failed
  return { succeeded, failed, rate: (succeeded * 1_000) / (performance.now() - start) }
}
