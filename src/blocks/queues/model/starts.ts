// The job starts in a rate limit's sliding window. Times are rounded up to twentieths of it, which keeps the limit.
import type { Rate } from '../../../core/contracts/job-store.ts'

export interface Starts {
  /** Starts that count against the limit, but do not age until their job is next updated. */
  pending: number
  aging: [atMs: number, count: number][]
}

const partsPerWindow = 20

export const noStarts = (): Starts => ({ pending: 0, aging: [] })

/** How many more jobs may start now. */
export function startsLeft({ pending, aging }: Starts, rate: Rate | undefined, nowMs: number): number {
  if (rate === undefined) return Infinity
  let left = rate.max - pending
  for (const [atMs, count] of aging) if (atMs + rate.perMs > nowMs) left -= count
  return left
}

/** The earliest time for the next start: `nowMs` if it is allowed now. */
export function nextStartMs(starts: Starts, rate: Rate | undefined, nowMs: number): number {
  let left = startsLeft(starts, rate, nowMs)
  if (rate === undefined || left > 0) return nowMs
  for (const [atMs, count] of starts.aging) {
    if (atMs + rate.perMs > nowMs) left += count
    if (left > 0) return Math.ceil(atMs + rate.perMs)
  }
  return Math.ceil(nowMs + rate.perMs)
}

/** When the last aging start leaves the window. */
export function emptyAtMs({ aging }: Starts, rate: Rate | undefined): number {
  const last = aging.at(-1)
  return rate === undefined || last === undefined ? 0 : Math.ceil(last[0] + rate.perMs)
}

/** Moves back the starts that an earlier, longer window has rounded far into the future. */
export function fitToRate(starts: Starts, rate: Rate | undefined, nowMs: number): void {
  if (rate === undefined) return
  const latestMs = nowMs + Math.ceil(rate.perMs / partsPerWindow)
  for (const start of starts.aging) start[0] = Math.min(start[0], latestMs)
}

/** Lets one pending start age from now on. */
export function beginAging(starts: Starts, rate: Rate | undefined, nowMs: number): void {
  starts.pending -= 1
  if (rate === undefined) return
  const partMs = Math.max(1, Math.floor(rate.perMs / partsPerWindow))
  const endMs = (Math.floor(nowMs / partMs) + 1) * partMs
  const last = starts.aging.at(-1)
  if (last !== undefined && last[0] >= endMs) last[1] += 1
  else starts.aging = [...starts.aging.filter(([atMs]) => atMs + rate.perMs > nowMs), [endMs, 1]]
}
