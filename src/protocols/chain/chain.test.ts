// The claims of van Renesse and Schneider, "Chain Replication for Supporting High Throughput and Availability", OSDI 2004.
import { describe, expect, test } from 'vitest'
import { servingGroup, takeHops, timeoutMs } from '../in-sync/scripted-group.test-support.ts'
import { makeChain } from './chain.ts'
import { decodeRoute, encodeRoute } from './route-codec.ts'

const chain = () => servingGroup(makeChain, [1, 2, 3, 4], 1)

describe('a chain', () => {
  test('an update goes from the head to the tail, over each link once', () => {
    const group = chain()
    group.propose(1, 'b')
    group.settle()
    expect(takeHops(group)).toEqual(['1>2', '2>3', '3>4'])
    expect(group.outcomes.get(group.propose(4, 'c'))).toBe('not-leader')
    const roles = group.running.map((id) => group.machine(id).standing(group.nowMs).role)
    expect(roles).toEqual(['head', 'middle', 'middle', 'tail'])
  })

  test('each log is a prefix of the one before it, and nothing is committed before the tail has it (Update Propagation Invariant)', () => {
    const group = chain()
    for (const stop of [4, 3, 2]) {
      group.isLost = ({ from, to }) => from === stop - 1 && to === stop
      group.propose(1, `stops before ${stop}`)
      group.settle()
    }
    expect(group.running.map((id) => group.machine(id).status().lastIndex)).toEqual([5, 4, 3, 2])
    expect(group.copy(1).commands).toEqual(['a'])
    group.heal()
    group.run(200)
    expect(group.copy(4).commands).toHaveLength(4)
  })

  test('a read passes down the chain, and is served when the tail has confirmed it', () => {
    const group = chain()
    group.isLost = ({ from, to }) => from === 4 && to === 1
    const read = group.read(1)
    group.settle()
    expect(group.outcomes.has(read)).toBe(false)
    const [confirmation] = group.sent.filter(group.isLost)
    group.deliver(confirmation ?? expect.fail('the tail was not asked'))
    expect(group.outcomes.get(read)).toBe(2)
    expect(group.sent.filter(({ from }) => from === 1).map(({ to }) => to)).toEqual([2])
  })

  test('a head and a tail that were deposed together confirm no read', () => {
    const group = servingGroup(makeChain, [1, 2, 3], 1)
    group.cutOff(2)
    group.awayFromMaster.add(1).add(3)
    group.run(2.5 * timeoutMs)
    group.propose(2, 'new')
    const reads = [group.read(1), group.read(3)]
    group.run(2 * timeoutMs)
    expect(group.copy(2).commands).toEqual(['a', 'new'])
    expect(reads.map((id) => group.outcomes.get(id))).toEqual(['dropped', 'dropped'])
  })
})

describe.each([
  ['is seen to end', true],
  ['falls silent', false],
])('repair when a copy %s', (_, isNoticed) => {
  test('the head: its successor takes over, and what only the head had is dropped', () => {
    const group = chain()
    group.isLost = ({ from }) => from === 2
    group.propose(1, 'passed on')
    group.settle()
    group.cutOff(1)
    group.propose(1, 'dropped')
    group.crash(1, isNoticed)
    group.run(1.2 * timeoutMs)
    expect(group.view.sync).toEqual({ epoch: 2, inSync: [2, 3, 4] })
    expect(group.copy(4).commands).toEqual(['a', 'passed on'])
  })

  test('a middle: its predecessor sends its successor what had not got through, and nobody else is dropped', () => {
    const group = chain()
    group.isLost = ({ from }) => from === 3
    group.propose(1, 'b')
    group.settle()
    group.crash(3, isNoticed)
    takeHops(group)
    group.run(1.2 * timeoutMs)
    expect(group.view).toMatchObject({ revision: 2, sync: { epoch: 1, inSync: [1, 2, 4] } })
    expect(takeHops(group)).toContain('2>4')
    expect(group.copy(4).commands).toEqual(['a', 'b'])
  })

  test('the tail: its predecessor is the tail, and all that it has is committed', () => {
    const group = chain()
    group.cutOff(4)
    group.propose(1, 'b')
    group.settle()
    group.crash(4, isNoticed)
    group.run(1.2 * timeoutMs)
    expect(group.inSync).toEqual([1, 2, 3])
    expect(group.copy(3).commands).toEqual(['a', 'b'])
  })
})

describe('extending a chain', () => {
  test('a new copy gets the state from the tail while updates go on, and becomes the tail', () => {
    const group = servingGroup(makeChain, [1, 2, 3], 2)
    group.compact(3)
    group.stalledDisks.add(4)
    group.move([1, 2, 3, 4])
    group.propose(1, 'b')
    group.run(timeoutMs)
    expect(group.inSync).toEqual([1, 2, 3])
    expect(group.copy(1).commands).toEqual(['a', 'b'])
    group.heal()
    group.run(timeoutMs)
    expect(group.inSync).toEqual([1, 2, 3, 4])
    expect(group.sent.filter(({ type }) => type === 'installSnapshot')).toMatchObject([{ from: 3, to: 4 }])
    expect(takeHops(group).filter((hop) => hop.endsWith('>4'))).toEqual(['3>4'])
  })

  test('a copy passes on nothing of an earlier epoch before the new head has confirmed it', () => {
    const group = chain()
    group.isLost = ({ from }) => from === 2
    group.propose(1, 'only on 2')
    group.settle()
    group.crash(1)
    group.decide({ type: 'changeView', revision: 1, sync: { epoch: 2, inSync: [3, 2, 4] } })
    group.isLost = ({ type, from }) => from === 3 && type === 'appendEntries'
    takeHops(group)
    group.run(300)
    expect(takeHops(group)).not.toContain('2>4')
    group.heal()
    group.run(300)
    expect(group.copy(4).commands).toEqual(['a'])
  })
})

test('a route that no head sends is passed over', () => {
  const route = { line: [1, 2], behind: [3], sinceRound: 4 }
  expect(decodeRoute(encodeRoute({ route, round: 5 }))).toEqual({ route, round: 5 })
  for (const wrong of [{ line: [] }, { behind: [2] }, { behind: [0.5] }, { sinceRound: 6 }])
    expect(decodeRoute(encodeRoute({ route: { ...route, ...wrong }, round: 5 }))).toBeUndefined()
  for (const length of [0, 7, 8_000]) expect(decodeRoute(new Uint8Array(length))).toBeUndefined()
})
