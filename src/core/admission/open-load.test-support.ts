import { asAlthingError } from '../contracts/errors.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'

export interface Offered {
  /** From the start of the load. */
  readonly atMs: number
  readonly tookMs: number
  /** `ok`, or the error's code and outcome. */
  readonly result: string
}

/** Calls on schedule, however many calls are unanswered. */
export async function offer(
  world: World,
  stages: readonly (readonly [perSecond: number, untilMs: number])[],
  call: (index: number) => Promise<unknown>,
): Promise<Offered[]> {
  const startMs = world.clock.monotonicMs()
  const nowMs = (): number => world.clock.monotonicMs() - startMs
  const timed = async (atMs: number, index: number): Promise<Offered> => {
    const error = await call(index).then(() => undefined, asAlthingError)
    return {
      atMs,
      tookMs: nowMs() - atMs,
      result: error === undefined ? 'ok' : `${error.code} ${error.outcome}`,
    }
  }
  const calls: Promise<Offered>[] = []
  let atMs = 0
  for (const [perSecond, untilMs] of stages)
    for (; atMs < untilMs; atMs += 1_000 / perSecond) {
      if (atMs > nowMs()) await pause(world, Math.max(5, atMs - nowMs()))
      calls.push(timed(atMs, calls.length))
    }
  return await Promise.all(calls)
}

export function failed(calls: readonly Offered[]): Offered[] {
  return calls.filter(({ result }) => result !== 'ok')
}
