import { describe, expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { consensusProtocols, protocolCapabilities } from '../../protocols/consensus.ts'
import { Sweep } from '../../programs/testing/store-simulation/sweep.ts'
import { consensusFaults } from './consensus-faults.ts'
import { simulateConsensus } from './simulate-consensus.ts'

describe.for(consensusProtocols)('the machines of %s', (protocol) => {
  test('keep every invariant under all faults', () => {
    const sweep = new Sweep()
    const seeds = effort(protocol === 'pbft' ? 8 : 20, 80)
    for (let seed = 1; seed <= seeds; seed++) sweep.add(simulateConsensus({ protocol, seed }))
    const { failed, faults, reached, entries } = sweep.summary()
    expect(failed.map(({ seed, violation }) => [seed, violation?.message])).toEqual([])
    const absent = protocolCapabilities[protocol].toleratesLiars ? 'reconfigure' : 'liars'
    expect(Object.keys(faults).sort()).toEqual(consensusFaults.filter((name) => name !== absent).sort())
    expect(reached['snapshotsInstalled']).toBeGreaterThan(seeds / 8)
    expect(entries).toBeGreaterThan(seeds * 25)
  })

  test('take the same course for the same seed, and another for the next', () => {
    const [first, again, next] = [7, 7, 8].map((seed) => simulateConsensus({ protocol, seed }).logHash)
    expect(again).toBe(first)
    expect(next).not.toBe(first)
  })
})

test.for([
  [{ protocol: 'raft', liars: 1 }, /liars.*raft does not tolerate Byzantine members/],
  [{ protocol: 'pbft', nodes: 3 }, /nodes.*4 to 64/],
  [{ protocol: 'paxos', nodes: 65 }, /nodes.*1 to 64/],
  [{ protocol: 'pbft', nodes: 4, liars: 3 }, /liars.*at most 2/],
] as const)('refuses %j', ([options, message]) => {
  expect(() => simulateConsensus({ ...options, seed: 1 })).toThrow(message)
})
