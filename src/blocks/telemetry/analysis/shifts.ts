// Statistical tests for whether one cause became slower, more frequent or less reliable between two time windows.
// Each derives a threshold, the bar, from the earlier window, and asks whether clearly more requests exceed it now.
// See docs/design/console-and-tracing.md#changes-are-tested-by-cause.
import { sum } from '../../../core/base/sum.ts'
import type { Observation } from './observations.ts'
import { chanceOf, median, quantile } from './statistics.ts'

/** One side of a comparison: a cause's observations in one window, one for each request. */
export type Side = readonly Observation[]

export interface Sides {
  readonly before: Side
  readonly after: Side
}

/** A difference between the two windows that a test has found. */
export interface Shift extends Sides {
  readonly test: 'time' | 'calls' | 'errors'
  /** The later window's observations that exceed the bar. */
  readonly affected: readonly Observation[]
  /** How many of the earlier window's observations exceed it. */
  readonly affectedBefore: number
  /** The time that the affected requests lost in all. */
  readonly addedMs: number
}

/** The background change that affects all causes at once. The factors are at least 1. */
export interface Drift {
  /** By how much nearly all operations have slowed, as on a busy machine. */
  readonly slowdown: number
  /** By how much the sample has thinned. Slow and failed traces are still kept, so their share grows. */
  readonly thinning: number
  /** By kind of cause: how much longer than its earlier median each call took, in both windows. */
  readonly delays: ReadonlyMap<string, readonly number[]>
}

/** The significance level. It is low because a report tests hundreds of causes. */
const maxChance = 1e-4
/** A delay above both `ms` and `factor` times the usual time is rarely noise, so it needs less evidence. */
const drastic = { ms: 250, factor: 10, maxChance: 0.02 }
/** A call with at most `maxTraces` traces is rare. It needs a delay above `ms`, and less evidence. */
const rare = { maxTraces: 20, ms: 50, maxChance: 2e-3 }
/**
 * Each bar is `factor` times the earlier window's `share` quantile, plus `addedMs`. At least the fraction
 * `minAffected` of the requests must exceed it, so the fewer are slow, the more time they must lose.
 */
const bars = [
  { share: 0.5, factor: 1.5, addedMs: 10, minAffected: 0.5 },
  { share: 0.9, factor: 2, addedMs: 40, minAffected: 0.02 },
  { share: 0.9, factor: 2, addedMs: drastic.ms, minAffected: 0 },
  { share: 1, factor: 2, addedMs: drastic.ms, minAffected: 0 },
]
/**
 * One pause of a process delays all requests in flight. It is a change only if it recurs `minCount` times, or lasts
 * for `ms`. Short blocks of the event loop must also be spread over `spreadMs`.
 */
const stall = { minCount: 4, ms: 1_000, spreadMs: 10_000 }

export function msPerCall({ ms, calls }: Observation): number {
  return ms / Math.max(1, calls)
}

/** Tests whether a cause takes longer per call, at each of the `bars` in turn. */
export function slower(sides: Sides, drift: Drift): Shift | undefined {
  const usual = sides.before.map(msPerCall)
  const medianMs = median(usual)
  // On a busy machine, every short pause of the process looks like a blocked loop.
  const isLoop = sides.after[0]?.kind === 'loop'
  for (const { share, factor, addedMs, minAffected } of bars.slice(isLoop ? 1 : 0)) {
    const barMs = factor * quantile(usual, share) + addedMs
    const affected = sides.after.filter((each) => msPerCall(each) > drift.slowdown * barMs)
    const typicalMs = median(affected.map(msPerCall))
    const isDrastic = typicalMs > drift.slowdown * Math.max(drastic.ms, drastic.factor * quantile(usual, 0.9))
    if (affected.length < minAffected * sides.after.length) continue
    if (isLoop && addedMs < drastic.ms && !isSpread(affected, sides.after)) continue
    const isLasting = episodesOf(affected) >= stall.minCount || affected.some(({ ms }) => ms >= stall.ms)
    const lostMs = sum(affected.map(({ ms, calls }) => ms - Math.max(1, calls) * medianMs))
    const affectedBefore = usual.filter((ms) => ms > barMs).length
    const shift: Shift = { ...sides, test: 'time', affected, affectedBefore, addedMs: lostMs }
    if (isLasting && isSignificant(shift, drift, isDrastic ? drastic.maxChance : maxChance)) return shift
    if (typicalMs > Math.max(rare.ms, drastic.factor * medianMs) && standsOut(shift, drift, medianMs))
      return shift
  }
  return undefined
}

/** The test for a rare call, which has too few traces to show its own noise. It uses the noise of all calls. */
function standsOut(
  { affected, affectedBefore, before, after }: Shift,
  { delays }: Drift,
  medianMs: number,
): boolean {
  const [first] = affected
  if (first === undefined || first.calls === 0 || Math.min(before.length, after.length) > rare.maxTraces)
    return false
  if (affectedBefore >= before.length / 4 || affected.length < after.length / 4 || episodesOf(affected) < 2)
    return false
  const delayMs = quantile(affected.map(msPerCall), 0) - medianMs
  const noise = delays.get(first.kind) ?? []
  const delayedAsMuch = noise.filter((ms) => ms >= delayMs).length
  return chanceOf(affected.length, after.length, delayedAsMuch, noise.length) < rare.maxChance
}

/** Tests whether requests make over 1.5 times as many calls as the earlier median, or 99th percentile. */
export function moreCalls(sides: Sides, drift: Drift): Shift | undefined {
  const usual = sides.before.map(({ calls }) => calls)
  const meanCalls = sum(usual) / sides.before.length
  for (const share of [0.5, 0.99]) {
    const bar = 1.5 * quantile(usual, share)
    const affected = sides.after.filter(({ calls }) => calls > bar)
    const addedMs = sum(affected.map(({ ms, calls }) => ms * Math.max(0, 1 - meanCalls / calls)))
    const affectedBefore = usual.filter((calls) => calls > bar).length
    const shift: Shift = { ...sides, test: 'calls', affected, affectedBefore, addedMs }
    // Require a rise in the mean too: a cache whose entries expire together causes occasional extra calls.
    const extraCalls = sum(sides.after.map(({ calls }) => calls)) / sides.after.length - meanCalls
    if (extraCalls >= 0.3 && isSignificant(shift, drift, maxChance)) return shift
  }
  return undefined
}

/** Tests whether a cause fails more often. Less evidence suffices if it never failed before. */
export function moreErrors(sides: Sides, drift: Drift): Shift | undefined {
  const failedIn = (side: Side) => side.filter(({ errors }) => errors.length > 0)
  const affected = failedIn(sides.after)
  const affectedBefore = failedIn(sides.before).length
  const addedMs = sum(affected.map(({ ms }) => ms))
  const shift: Shift = { ...sides, test: 'errors', affected, affectedBefore, addedMs }
  return isSignificant(shift, drift, affectedBefore === 0 ? 100 * maxChance : maxChance) ? shift : undefined
}

/** Whether the fraction of affected requests has at least doubled, and not by chance. */
function isSignificant(
  { affected, affectedBefore, before, after }: Shift,
  { thinning }: Drift,
  chance: number,
): boolean {
  // The later window's size, had its ordinary traces been sampled as densely as the earlier window's.
  const size = affected.length + Math.round((after.length - affected.length) * thinning)
  if (affected.length < 2 || affected.length * before.length < 2 * affectedBefore * size) return false
  return chanceOf(affected.length, size, affectedBefore, before.length) < chance
}

/** Whether the affected requests continue through much of the window, unlike a burst of noise. */
function isSpread(affected: Side, all: Side): boolean {
  const widthMs = (side: Side): number => {
    const starts = side.map(({ span }) => span.startMs)
    return quantile(starts, 0.75) - quantile(starts, 0.25)
  }
  return widthMs(affected) >= Math.min(stall.spreadMs, widthMs(all) / 2)
}

/** Counts separate episodes: observations that do not overlap in time. */
function episodesOf(observations: readonly Observation[]): number {
  let count = 0
  let endMs = -Infinity
  for (const { span, ms } of observations.toSorted((a, b) => a.span.startMs - b.span.startMs)) {
    if (span.startMs < endMs) continue
    count += 1
    endMs = span.startMs + Math.max(ms, drastic.ms)
  }
  return count
}
