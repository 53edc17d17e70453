import { describe, expect, test } from 'vitest'
import { Backoff } from '../base/backoff.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { pause, pollUntil, retry, settledWithin, untilAborted } from './waiting.ts'
import type { World } from './world.ts'

/** Runs `body` in virtual time: its result, and how long it took. */
async function timed<T>(
  body: (world: World) => Promise<T>,
): Promise<{ readonly value: T; readonly ms: number }> {
  const simulation = new Simulation({ seed: 1 })
  let done: { readonly value: T; readonly ms: number } | undefined
  simulation.process('test', async (world) => {
    const startMs = world.clock.monotonicMs()
    const value = await body(world)
    done = { value, ms: Math.round(world.clock.monotonicMs() - startMs) }
  })
  await simulation.runUntil(() => done !== undefined)
  return done as unknown as { readonly value: T; readonly ms: number }
}

describe('waiting', () => {
  test('a pause ends when its signal fires', async () => {
    const controller = new AbortController()
    const { ms } = await timed(async (world) => {
      world.timers.after(30, () => controller.abort())
      await pause(world, 1_000, controller.signal)
      await pause(world, 1_000, controller.signal)
      await pause(world, 20)
    })
    expect(ms).toBe(50)
  })

  test('a promise is left alone when the signal fires or the time is up', async () => {
    const never = new Promise<never>(() => {})
    const { ms, value } = await timed(async (world) => {
      const controller = new AbortController()
      world.timers.after(10, () => controller.abort())
      await settledWithin(world, never, 40)
      await settledWithin(world, Promise.reject(new Error('failed')), 1_000)
      return await untilAborted(never, controller.signal).catch((error: unknown) => error)
    })
    expect(ms).toBe(40)
    expect(value).toMatchObject({ code: 'aborted', outcome: 'none' })
  })

  test('polling says whether it came to be in time', async () => {
    const { value } = await timed(async (world) => {
      const isLaterThan = (ms: number) => () => world.clock.monotonicMs() >= startMs + ms
      const startMs = world.clock.monotonicMs()
      const first = await pollUntil(world, isLaterThan(95), { everyMs: 10, timeoutMs: 200 })
      return [first, await pollUntil(world, isLaterThan(1_000), { everyMs: 10, timeoutMs: 200 })]
    })
    expect(value).toEqual([true, false])
  })

  test('an attempt is repeated while its failure may pass and time is left', async () => {
    const backoff = { minMs: 10, maxMs: 1_000 }
    const mayRepeat = (error: unknown): boolean => (error as Error).message === 'busy'
    const { value } = await timed(async (world) => {
      const outcomes: string[] = []
      for (const messages of [
        ['busy', 'busy', 'done'],
        ['busy', 'broken', 'done'],
        Array<string>(99).fill('busy'),
      ]) {
        let calls = 0
        const attempt = async (): Promise<string> => {
          const message = messages[calls++] as string
          if (message !== 'done') throw new Error(message)
          return message
        }
        const tried = retry(world, attempt, { timeoutMs: 500, backoff, mayRepeat })
        outcomes.push(`${await tried.catch((error: Error) => error.message)} ${calls}`)
      }
      return outcomes
    })
    expect(value).toEqual(['done 3', 'broken 2', expect.stringMatching(/^busy [678]$/)])
  })
})

test('back-off doubles up to its bound, and half of it is random', () => {
  const pauses = (float: number): number[] => {
    const backoff = new Backoff({ float: () => float }, { minMs: 10, maxMs: 50 })
    const first = [1, 2, 3, 4].map(() => backoff.nextMs())
    backoff.reset()
    return [...first, backoff.nextMs()]
  }
  expect(pauses(0)).toEqual([5, 10, 20, 25, 5])
  expect(pauses(1)).toEqual([10, 20, 40, 50, 10])
})
