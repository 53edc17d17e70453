import { expect, test } from 'vitest'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { SeededRandom } from '../world/seeded-random.ts'
import { labProtocols, type Scenario } from './lab-run.ts'
import { randomScenario } from './random-scenario.test-support.ts'
import { decodeScenario, encodeScenario, parseScenario } from './scenario.ts'

const plain: Scenario = { protocol: 'raft', nodes: 5, seed: 1, durationMs: 6_000, actions: [] }
const acting = (action: unknown): unknown => ({ ...plain, actions: [action] })

test('a link is short, and may come back in capitals or with spaces around it', () => {
  const scenario: Scenario = {
    ...plain,
    actions: [
      { type: 'split', atMs: 0, nodes: ['leader', 2] },
      { type: 'heal', atMs: 900 },
      { type: 'write', atMs: 1_000, node: 'last', value: 0 },
    ],
  }
  const link = 'raft_5_1_6000_split.0.leader-2_heal.900_write.1000.last.0'
  expect(encodeScenario(scenario)).toBe(link)
  expect(decodeScenario(` ${link.toUpperCase()}\n`)).toStrictEqual(scenario)
})

test.each([
  [null, 'scenario is null, but must be an object'],
  [{ ...plain, protocol: 'constructor' }, /^protocol is .*constructor.*one of raft, paxos/],
  [{ ...plain, protocol: 'pbft', nodes: 3 }, 'nodes is 3, but must be a whole number from 4 to 9'],
  [{ ...plain, nodes: 10 }, 'nodes is 10, but must be a whole number from 3 to 9'],
  [{ ...plain, durationMs: 30_001 }, 'durationMs is 30001, but must be a whole number from 100 to 30000'],
  [{ ...plain, seed: '1' }, /^seed is/],
  [{ ...plain, size: 3 }, /^a field of scenario is .*size/],
  [{ ...plain, actions: new Array(65) }, 'the number of actions is 65, but must be at most 64'],
  [{ ...plain, actions: new Array(1) }, /^actions\[0\] is undefined/],
  [acting({ type: 'kill', atMs: 1 }), /^actions\[0\].node is undefined/],
  [acting({ type: 'kill', atMs: 0.5, node: 1 }), /^actions\[0\].atMs is 0.5/],
  [acting({ type: 'kill', atMs: 1, node: 1, value: 2 }), /^a field of actions\[0\] is .*value/],
  [acting({ type: 'heal', atMs: 1, peer: 2 }), /the other end of the link/],
  [acting({ type: 'cut', atMs: 1, node: 2, peer: 2 }), /the other end of the link/],
  [acting({ type: 'split', atMs: 1, nodes: [1, 'boss'] }), /^actions\[0\].nodes\[1\] is .*boss/],
])('refuses %j', (given, message) => {
  expect(() => parseScenario(given)).toThrow(message)
})

test('refuses a link that is too long before it reads it', () => {
  expect(() => decodeScenario('_'.repeat(1e6))).toThrow('the length of the link is 1000000')
})

test('random scenarios survive a link, and a damaged link gives a scenario or a clear error', () => {
  const random = new SeededRandom('links')
  const scraps = ['', '_', '.', '-', '0', '9', '1e3', '__proto__', 'leader', 'kill', '<b>', '\u{1f600}']
  const counts = { taken: 0, refused: 0 }
  for (let round = 0; round < 1_000; round++) {
    const scenario = randomScenario(random, random.pick(labProtocols), 5_000)
    const link = encodeScenario(scenario)
    expect(encodeURIComponent(link)).toBe(link)
    expect(decodeScenario(link)).toEqual(scenario)
    const at = random.integer(0, link.length)
    let decoded: Scenario
    try {
      decoded = decodeScenario(
        link.slice(0, at) + random.pick(scraps) + link.slice(at + random.integer(0, 3)),
      )
    } catch (error) {
      if (!isAlthingError(error, 'invalid-argument')) throw error
      counts.refused++
      continue
    }
    counts.taken++
    expect(decodeScenario(encodeScenario(decoded))).toEqual(decoded)
  }
  expect(Math.min(counts.taken, counts.refused)).toBeGreaterThan(20)
})
