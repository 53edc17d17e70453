import type { World } from '../../core/contracts/world.ts'
import { Simulation } from '../../testing/world/simulation.ts'

/** Runs `body` in a process whose time is virtual. */
export async function inVirtualTime<T>(body: (world: World) => Promise<T>, seed = 1): Promise<T> {
  const simulation = new Simulation({ seed })
  let result: { readonly value: T } | undefined
  simulation.process('app', async (world) => {
    result = { value: await body(world) }
  })
  await simulation.runUntil(() => result !== undefined)
  return (result as { readonly value: T } | undefined)?.value as T
}
