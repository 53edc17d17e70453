import { expect } from 'vitest'
import { asAlthingError } from '../../core/contracts/errors.ts'
import { pollUntil } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { Althing, open } from '../althing.ts'

export type Click = readonly [key: string, timeMs: number, value?: unknown]

export const timed = { time: ([, timeMs]: Click) => timeMs, maxDelay: 0 }
export const failureOf = (call: Promise<unknown>) => call.then(() => undefined, asAlthingError)

/** One simulated process; `another` is a second program on its store. */
export async function simulated(
  body: (althing: Althing, another: () => Althing) => Promise<void>,
): Promise<void> {
  const simulation = new Simulation({ seed: 1 })
  let isDone = false
  simulation.process('app', async (world) => {
    const althing = await open('file:data', { world })
    await body(althing, () => new Althing(althing.raw, world))
    await althing.close()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 3_600_000 })
}

export async function until(world: World, isSo: () => Promise<boolean>): Promise<void> {
  expect(await pollUntil(world, isSo, { everyMs: 200, timeoutMs: 600_000 })).toBe(true)
}

export async function filled({ topics }: Althing, name: string, clicks: readonly Click[], partitions = 1) {
  const topic = topics.open<Click>(name, { partitions })
  await topic.publishMany(clicks.map((data) => ({ data, key: data[0] })))
  return topic
}

export async function all({ topics }: Althing, name: string): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const { data } of topics.open(name).read({ until: 'end' })) found.push(data)
  return found
}
