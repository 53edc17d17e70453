import { expect } from 'vitest'
import type { AlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'

export interface Outcome {
  /** The planned start, from the start of the run. */
  readonly atMs: number
  readonly tookMs: number
  readonly error: AlthingError | undefined
}

const spike = { fromMs: 1_000, steadyMs: 4_000, untilMs: 6_000, recoveredMs: 8_000, endMs: 9_000 }

/** Open-loop load: calls start on schedule, however many are unanswered. */
export async function offerSpike(
  world: World,
  perSecond: { readonly calm: number; readonly spike: number },
  call: (index: number) => Promise<unknown>,
): Promise<Outcome[]> {
  const startMs = world.clock.monotonicMs()
  const nowMs = () => world.clock.monotonicMs() - startMs
  const rateAt = (ms: number) => (ms >= spike.fromMs && ms < spike.untilMs ? perSecond.spike : perSecond.calm)
  const outcomes: Promise<Outcome>[] = []
  for (let atMs = 0; atMs < spike.endMs; atMs += (1_000 * (0.5 + world.random.float())) / rateAt(atMs)) {
    if (atMs > nowMs()) await pause(world, atMs - nowMs())
    const end = (error?: AlthingError): Outcome => ({ atMs, tookMs: nowMs() - atMs, error })
    outcomes.push(call(outcomes.length).then(() => end(), end))
  }
  return await Promise.all(outcomes)
}

/** The overload invariant: goodput stays level, refusals are prompt, and nothing fails before the spike or 2 s after it. */
export function expectLevelGoodput(outcomes: readonly Outcome[], capacity: number): void {
  const isGood = ({ error, tookMs }: Outcome) => error === undefined && tookMs < 1_000
  const calm = outcomes.filter(({ atMs }) => atMs < spike.fromMs || atMs >= spike.recoveredMs)
  expect(calm.filter((each) => !isGood(each)).length, 'failures at half load').toBe(0)
  const steady = outcomes.filter(({ atMs }) => atMs >= spike.steadyMs && atMs < spike.untilMs)
  const goodput = (steady.filter(isGood).length * 1_000) / (spike.untilMs - spike.steadyMs)
  expect(goodput / capacity, 'goodput').toBeGreaterThan(0.85)
  const failed = steady.filter(({ error }) => error !== undefined)
  expect(failed.filter(({ tookMs }) => tookMs <= 250).length / failed.length, 'prompt').toBeGreaterThan(0.9)
  expect(failed[0]?.error).toMatchObject({
    code: 'overloaded',
    outcome: 'none',
    details: { retryAfterMs: expect.any(Number) },
  })
}

export function successShare(outcomes: readonly Outcome[]): number {
  return outcomes.filter(({ error }) => error === undefined).length / outcomes.length
}
