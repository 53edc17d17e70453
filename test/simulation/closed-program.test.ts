// A program that has used every block can exit as soon as it has closed.
import { open } from 'althing'
import { expect, test } from 'vitest'
import type { Timers } from '../../src/core/contracts/world.ts'
import { Simulation } from '../../src/testing/world/simulation.ts'
import { effort } from '../levels/level.ts'
import { sleep } from '../random-program/random-program.ts'
import { SimulatedSite } from '../random-program/simulated-site.ts'
import { startEveryBlock } from '../random-program/every-block.ts'

/** `pending` gets an error for each timer, whose stack tells who set it. */
function tracked(timers: Timers, pending: Set<Error>): Timers {
  return {
    immediate: (callback) => timers.immediate(callback),
    after(delayMs, callback) {
      const origin = new Error(`a timer of ${delayMs} ms`)
      pending.add(origin)
      const timer = timers.after(delayMs, () => {
        pending.delete(origin)
        callback()
      })
      return {
        cancel() {
          pending.delete(origin)
          timer.cancel()
        },
      }
    },
  }
}

const moments = ['after its work', 'during its work', 'during an outage'] as const
const seeds = Array.from({ length: effort(1, 8) }, (_, i) => i + 1)

test.each(seeds.flatMap((seed) => moments.map((moment) => [moment, seed] as const)))(
  'no timer is left when it closes %s: seed %i',
  async (moment, seed) => {
    const simulation = new Simulation({ seed })
    let left: string[] | undefined
    simulation.process('application', async (own) => {
      const site = new SimulatedSite(simulation, own, 1)
      const { url, shardedUrl } = await site.startCluster('old')
      const pending = new Set<Error>()
      const world = { ...own, timers: tracked(own.timers, pending) }
      const [althing, sharded] = [await open(url, { world }), await open(shardedUrl, { world })]
      await althing.tree.session()
      const work = (await startEveryBlock({ althing, sharded }))()
      await (moment === 'after its work' ? work : Promise.race([work, sleep(own, 17 * seed * seed)]))
      if (moment === 'during an outage') site.loseOldCluster()
      await Promise.allSettled([althing.close(), sharded.close()])
      await sleep(own, 100)
      // The program's own polling is not the library's to end. Nor is the retry of a call that it still awaits.
      left = [...pending]
        .map(({ stack = '' }) => stack)
        .filter((stack) => !/at sleep .*random-program|at PolicyCall/.test(stack))
    })
    await simulation.runUntil(() => left !== undefined, { limitMs: 600_000 })
    expect(left).toEqual([])
  },
)
