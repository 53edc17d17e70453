import { expect, test } from 'vitest'
import type { CopyReport, CopyStatus, ShardStatus } from '../../api/types.ts'
import { copiesOf, placesOf, sidesOf, stalenessOf } from './copies.ts'

const staleness = { checked: 0, stale: 0, behindMsMax: 0 }
const sizes = { keys: 0, bytes: 0, callsPerSecond: 0 }
const well: CopyReport = {
  role: 'replica',
  serves: 'everything',
  hasQuorum: true,
  calls: 0,
  staleness,
  ...sizes,
}

function copy(node: number, report?: Partial<CopyReport>, region?: string, zone?: string): CopyStatus {
  return { node, address: '', region, zone, report: report && { ...well, ...report } }
}

function shard(id: number, ...copies: CopyStatus[]): ShardStatus {
  return { id, copies, replication: 'raft', holds: '', isHot: false, isMoving: false, ...sizes }
}

test('there are no sides while all copies are in touch', () => {
  expect(sidesOf([shard(2, copy(1, {}), copy(2, { serves: 'nothing' }))])).toEqual([])
})

test('a node can be on the deciding side of one shard, and cut off in another', () => {
  const sides = sidesOf([
    shard(2, copy(1, {}), copy(2, {}), copy(3)),
    shard(3, copy(2, { hasQuorum: false, serves: 'reads' }), copy(3), copy(4)),
  ]).map(({ kind, serves, places }) => [
    kind,
    serves,
    places.map(({ node, copies }) => `${node}: ${copies.map(({ shard }) => shard)}`),
  ])
  expect(sides).toEqual([
    ['deciding', 'everything', ['1: 2', '2: 2']],
    ['cut', 'reads', ['2: 3']],
    ['silent', undefined, ['3: 2,3', '4: 3']],
  ])
})

test('nodes stand in the order of region and zone', () => {
  const copies = copiesOf([shard(2, copy(1, {}, 'us', 'a'), copy(2, {}, 'eu', 'b'), copy(3, {}, 'eu', 'a'))])
  expect(placesOf(copies).map(({ node }) => node)).toEqual([3, 2, 1])
})

test('the staleness of a shard is that of all copies that answer', () => {
  const measured = (maxBehindMs: number) => ({
    staleness: { checked: 10, stale: 1, behindMsMax: maxBehindMs },
  })
  expect(stalenessOf(shard(2, copy(1, measured(5)), copy(2, measured(40)), copy(3)))).toEqual({
    checked: 20,
    stale: 2,
    behindMsMax: 40,
  })
})
