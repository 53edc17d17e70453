import { expect, test } from 'vitest'
import { ActorService } from '../../src/blocks/actors/index.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { Simulation } from '../../src/testing/world/index.ts'
import { effort } from '../levels/level.ts'
import { runProgram } from './run-program.ts'

test('all work of generated actor programs has exactly one outcome', async () => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= effort(100, 10_000); seed++) {
    const { program, ledger } = await runProgram({ openLocalStore, ActorService, Simulation }, seed)
    expect(ledger.violations, `npm run actor-model -- --programs 1 --seed ${seed}`).toEqual([])
    if (program.outageAtMs !== undefined) seen.add('outage')
    for (const [type, names] of Object.entries(ledger.repaired))
      if (names.length > 0) seen.add(`${type} letter`)
    for (const { type } of program.steps) seen.add(type)
    for (const { work, end } of ledger.runs) seen.add(`${work.via} ${end}`)
  }
  const ends = ['returned', 'threw', 'cancelled', 'timedOut'].flatMap((end) => [`call ${end}`, `tell ${end}`])
  expect([...seen]).toEqual(
    expect.arrayContaining([
      ...ends,
      'timer threw',
      'ask',
      'move',
      'kill',
      'deploy',
      'outage',
      'replay letter',
      'drop letter',
    ]),
  )
})
