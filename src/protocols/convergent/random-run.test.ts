import { expect, test } from 'vitest'
import { RandomRun, setups } from './random-run.test-support.ts'

const seeds = Number(process.env['CONVERGENT_SEEDS'] ?? 2)

test.each(Object.entries(setups))('%s keeps its promises under all faults', (_, setup) => {
  const all = { reads: 0, writes: 0, moves: 0, conflicts: 0 }
  for (let seed = 1; seed <= seeds; seed++) {
    const run = new RandomRun(setup, seed)
    expect(() => run.run(), `seed ${seed}`).not.toThrow()
    for (const name of ['reads', 'writes', 'moves', 'conflicts'] as const) all[name] += run.counts[name]
  }
  expect(Math.min(...Object.values(all))).toBeGreaterThan(0)
})

test('a tombstone ends although its clock has more of a departed copy than any holder knows', () => {
  expect(() => new RandomRun(setups['quorum 3, 2, 2'], 176).run()).not.toThrow()
})

test.each([60, 99])(
  'a write that is known has its causes, also beside a transfer by hash trees (seed %i)',
  (seed) => {
    expect(() => new RandomRun(setups['multi-primary'], seed).run()).not.toThrow()
  },
)
