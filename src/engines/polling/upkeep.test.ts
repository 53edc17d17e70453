import { expect, test } from 'vitest'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { Calls } from './calls.ts'
import { Upkeep } from './upkeep.ts'

type Commands = ConstructorParameters<typeof Upkeep>[1]

/** Resolves with what was logged. */
async function withUpkeep(
  commands: Commands,
  body: (upkeep: Upkeep, world: World) => Promise<void>,
): Promise<unknown[]> {
  const simulation = new Simulation({ seed: 1 })
  const logged: unknown[] = []
  let isDone = false
  simulation.process('app', async (world) => {
    const logger = { log: (...line: unknown[]) => void (line[0] === 'warn' && logged.push(line)) }
    const upkeep = new Upkeep(new Calls({ ...world, logger }, {} as never, 1_000), commands, {
      keepMs: 0,
      keepRevisions: 0,
    })
    upkeep.start()
    await body(upkeep, world)
    upkeep.close()
    isDone = true
  })
  await simulation.runUntil(() => isDone, { limitMs: 60_000 })
  return logged
}

test('short leases and compactions that follow each other closely do not put the upkeep off', async () => {
  const done = { sweeps: 0, purges: 0 }
  const commands = {
    endLeases: async () => void done.sweeps++,
    shortenHistory: async () => ++done.purges < 0,
  }
  await withUpkeep(commands, async (upkeep, world) => {
    for (let i = 0; i < 500; i++) {
      upkeep.endsIn(300)
      upkeep.purgeSoon()
      await pause(world, 10)
    }
  })
  expect(done.sweeps).toBeGreaterThanOrEqual(10)
  expect(done.purges).toBeGreaterThanOrEqual(10)
})

test('a failure that lasts is logged once, and one that passes is not', async () => {
  let rounds = 0
  const commands = {
    endLeases: () => Promise.reject(refusal('permission-denied', 'no right')),
    shortenHistory: async () => {
      if (rounds++ === 0) throw new AlthingError('unavailable', 'away')
      return false
    },
  }
  expect(await withUpkeep(commands, (_, world) => pause(world, 40_000))).toEqual([
    ['warn', expect.stringContaining('expired leases'), { code: 'permission-denied', error: 'no right' }],
  ])
})
