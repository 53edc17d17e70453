import { expect, test } from 'vitest'
import type { Operation } from '../contracts/store.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { packedFromKeys, packedValueBytesMax } from './packed-versions.ts'
import { StoreModel } from './store-model.ts'

const noSession = { session: 0, sequence: 0, acknowledged: 0 }
const ours = { key: 'k', end: 'l' }
const apply = (model: StoreModel, then: Operation[]) =>
  model.apply({ ...noSession, type: 'txn', compare: [], then, else: [] })

/** Both have the same revisions and a lease, but only the large one packs. */
function smallAndLarge(): [StoreModel, StoreModel] {
  const [small, large] = [new StoreModel(), new StoreModel()]
  const put = (i: number): Operation => ({ op: 'put', key: `filler/${i}`, value: Uint8Array.of(i) })
  for (let first = 0; first < packedFromKeys; first += 100) {
    apply(small, [put(0)])
    apply(
      large,
      Array.from({ length: 100 }, (_, i) => put(first + i)),
    )
  }
  for (const model of [small, large]) model.apply({ ...noSession, type: 'grantLease', ttlMs: 1_000 })
  return [small, large]
}

function randomOperation(random: SeededRandom): Operation {
  const key = `k${random.integer(0, 40)}`
  const value = Uint8Array.from(
    random.bytes(random.pick([0, 1, 65, packedValueBytesMax, packedValueBytesMax + 1])),
  )
  return random.pick<Operation>([
    { op: 'put', key, value, previous: true, lease: random.pick([0, 1, 'keep'] as const) },
    { op: 'put', key, value },
    { op: 'delete', key, previous: true },
    { op: 'range', key, end: 'l', limit: 3, order: random.pick(['ascending', 'descending'] as const) },
  ])
}

test('a store that packs its versions answers as one that does not, also from its snapshot', () => {
  const [small, large] = smallAndLarge()
  const random = new SeededRandom(1)
  const first = small.revision + 1
  for (let step = 0; step < 1_000; step++) {
    const operation = randomOperation(random)
    expect(apply(large, [operation])).toStrictEqual(apply(small, [operation]))
  }
  const restored = new StoreModel()
  restored.restore([...large.snapshot()])
  expect(restored.stateHash()).toEqual(large.stateHash())
  const seen = (model: StoreModel) => [
    model.range({ ...ours, revision: first + 200 }),
    model.eventsBetween(ours, first, small.revision),
    model.apply({ ...noSession, type: 'revokeLease', lease: 1 }),
    model.range(ours),
  ]
  const expected = seen(small)
  expect(seen(large)).toEqual(expected)
  expect(seen(restored)).toEqual(expected)
})

test('only a large store packs, and its history holds on to no other memory', () => {
  const [small, large] = smallAndLarge()
  const put: Operation = { op: 'put', key: 'k', value: new Uint8Array(100) }
  for (const model of [small, large, small, large]) apply(model, [put])
  expect(small.get('k')).toBe(small.get('k'))
  expect(large.get('k')).not.toBe(large.get('k'))
  const [change] = large.eventsBetween(ours, large.revision, large.revision)
  expect(change?.events[0]?.previous?.value.buffer.byteLength).toBe(100)
})
