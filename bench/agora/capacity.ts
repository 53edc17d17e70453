import type { Ledger } from './ledger.ts'

export const latencyGoalMs = 100
/** The search tries the multiples of the highest rate divided by this. */
const steps = 40

export interface Trial {
  readonly rate: number
  readonly seconds: number
  /** This percentile of the latency must stay under the goal. */
  readonly percentile: number
}

export interface Capacity {
  readonly rate: number
  /** In order. The last one has confirmed the rate. */
  readonly trials: readonly (Trial & { readonly isMet: boolean })[]
}

/** Bisects with short trials, and then lowers the rate until a trial of the full length passes. Rejects if none does. */
export async function searchCapacity(
  { rate: maxRate, seconds }: Pick<Trial, 'rate' | 'seconds'>,
  run: (trial: Trial) => Promise<boolean>,
): Promise<Capacity> {
  const trials: Capacity['trials'][number][] = []
  const rateAt = (step: number): number => Math.ceil((maxRate * step) / steps)
  const passes = async (trial: Trial): Promise<boolean> => {
    const isMet = await run(trial)
    trials.push({ ...trial, isMet })
    return isMet
  }
  let low = 1
  for (let high = steps + 1; high - low > 1;) {
    const middle = (low + high) >> 1
    // One full garbage collection would decide the p99 of a short trial.
    if (await passes({ rate: rateAt(middle), seconds: Math.ceil(seconds / 4), percentile: 98 })) low = middle
    else high = middle
  }
  for (let step = low; step > 0; step -= Math.ceil(step / 10))
    if (await passes({ rate: rateAt(step), seconds, percentile: 99 })) return { rate: rateAt(step), trials }
  throw new Error(`even ${rateAt(1)} interactions a second miss a p99 under ${latencyGoalMs} ms`)
}

/** Judges a trial by its seconds so far. It fails once it has used up its share of slow requests, which keeps the backlog small. */
export function hasFailed(trial: Trial, ledger: Ledger, fromMs: number, toMs: number): boolean {
  const { seconds, due, answered, errors } = ledger.span(fromMs, toMs)
  const slowPercent = ((100 - trial.percentile) * trial.seconds) / seconds
  if (slowPercent < 100 && ledger.latency(fromMs, toMs, 100 - slowPercent) >= latencyGoalMs) return true
  // Refusals are quick, and unanswered requests have no latency yet.
  return seconds === trial.seconds && (errors >= due / 1_000 || answered < (due * trial.percentile) / 100)
}
