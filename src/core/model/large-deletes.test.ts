// A model whose keys lie under layers, against one in memory.
import { describe, expect, test } from 'vitest'
import { effort } from '../../../test/levels/level.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { BTree } from '../base/btree.ts'
import type { KeyValue, Operation, RangeRequest } from '../contracts/store.ts'
import { rangeOfTree } from './key-space.ts'
import { LayeredVersions, type SealedLayer } from './layered-versions.ts'
import { PastVersions } from './past-versions.ts'
import { StoreModel } from './store-model.ts'
import type { StoreCommand } from './types.ts'

const stamp = { session: 0, sequence: 0, acknowledged: 0 }
const txn = (...then: Operation[]): StoreCommand => ({ ...stamp, type: 'txn', compare: [], then, else: [] })
const keyOf = (i: number): string => `k${String(i).padStart(5, '0')}`

class Layered {
  readonly model = new StoreModel()
  reads = 0
  #stored = new BTree<string, KeyValue>()
  #sealed: SealedLayer | undefined
  readonly #versions = new LayeredVersions({ versions: this.#stored })

  constructor() {
    this.model.versions = this.#versions
    this.model.largeDeleteBytes = 1_000
  }

  seal(): void {
    if (this.#sealed !== undefined) this.#versions.unseal(this.#sealed)
    this.#sealed = this.#versions.seal()
  }

  flush(): void {
    if (this.#sealed === undefined) return
    const { layer, place } = this.#sealed
    const next = this.#stored.clone()
    const removed = [...layer.removedKeys()]
    expect(removed.filter((key) => next.delete(key))).toEqual(removed.toSorted())
    expect([...layer.changes.added.values()].filter((kv) => next.set(kv.key, kv))).toEqual([])
    expect([...layer.changes.updated.values()].filter((kv) => !next.set(kv.key, kv))).toEqual([])
    const get = next.get.bind(next)
    next.get = (key) => (this.reads++, get(key))
    place.versions = this.#stored = next
    this.#sealed = undefined
  }
}

function drawRange(random: SeededRandom, model: StoreModel): RangeRequest & { revision: number } {
  const first = random.integer(0, 90)
  return {
    key: keyOf(first),
    end: random.pick([undefined, null, keyOf(first + 5), keyOf(first + 30)]),
    revision: random.pick([model.revision, random.integer(model.compactRevision || 1, model.revision)]),
    limit: random.pick([0, 1, 4]),
    order: random.pick(['ascending', 'descending']),
    keysOnly: random.chance(0.3),
    countOnly: random.chance(0.1),
  }
}

function draw(random: SeededRandom, model: StoreModel): StoreCommand {
  const leases = model.leases().map(({ lease }) => lease)
  if (leases.length < 2) return { ...stamp, type: 'grantLease', ttlMs: 5_000 }
  if (random.chance(0.06)) return { type: 'expireLeases', leases: leases.slice(random.integer(0, 1)) }
  if (random.chance(0.05)) return { ...stamp, type: 'compact', revision: drawRange(random, model).revision }
  const first = random.integer(0, 90)
  const puts = Array.from({ length: random.pick([0, 2, 25]) }, (_, i): Operation => {
    return {
      op: 'put',
      key: keyOf(first + i),
      value: random.bytes(i % 5),
      lease: random.pick([0, ...leases]),
    }
  })
  const deletes = Array.from({ length: random.pick([0, 0, 1, 2]) }, (): Operation => {
    const { key, end } = drawRange(random, model)
    return { op: 'delete', key, end, previous: random.chance(0.1) }
  })
  return txn(...puts, ...deletes, { op: 'range', ...drawRange(random, model) })
}

describe('a delete that does not read its keys', () => {
  test.each(Array.from({ length: effort(3, 100) }, (_, i) => i + 1))(
    'cannot be told from one that does, seed %i',
    (seed) => {
      const random = new SeededRandom(seed)
      const [layered, twin] = [new Layered(), new StoreModel()]
      const { model } = layered
      const states = new Map([[1, twin.versions.clone()]])
      const whole = (each: StoreModel): unknown => [each.hash(), each.stateHash(), each.stats, each.leases()]
      let large = 0
      for (let step = 0; step < 400; step++) {
        const command = draw(random, twin)
        const { reply, change } = model.applyWithChange(command)
        expect(reply).toEqual(twin.apply(command))
        large += change?.removals?.length ?? 0
        states.set(twin.revision, twin.versions.clone())
        const range = drawRange(random, twin)
        const bytes = random.pick([10, 100, 300, 1e6])
        const past = new PastVersions(model.versions, range, range.revision, bytes).undo(model.history, {
          revision: 0,
          events: [],
        })
        expect(rangeOfTree(past, range, { bytes })).toEqual(
          rangeOfTree(states.get(range.revision) ?? twin.versions, range, { bytes }),
        )
        const between = [range, range.revision + 1, range.revision + 3] as const
        expect(model.eventsBetween(...between)).toEqual(twin.eventsBetween(...between))
        if (random.chance(0.15)) layered.seal()
        if (random.chance(0.15)) layered.flush()
        if (random.chance(0.05)) expect(whole(random.pick([model, model.fork()]))).toEqual(whole(twin))
      }
      expect(large).toBeGreaterThan(20)
    },
  )

  test.each<[string, StoreCommand]>([
    ['a range', txn({ op: 'delete', key: 'k', end: 'l' })],
    ['a lease', { type: 'expireLeases', leases: [1] }],
  ])('reads a few of the 5,000 keys of %s, as does a page from before it', (_, command) => {
    const layered = new Layered()
    const { model } = layered
    model.apply({ ...stamp, type: 'grantLease', ttlMs: 5_000 })
    for (let i = 0; i < 5_000; i++)
      model.apply(txn({ op: 'put', key: keyOf(i), value: new Uint8Array(1), lease: 1 }))
    layered.seal()
    layered.flush()
    model.apply(command)
    expect([model.stats.keys, model.versionBytes, model.leaseKeyCount(1)]).toEqual([0, 0, 0])
    const { count, kvs } = model.range({
      key: keyOf(1_000),
      end: null,
      limit: 1,
      revision: model.revision - 1,
    })
    expect([count, kvs[0]?.key]).toEqual([4_000, keyOf(1_000)])
    expect(layered.reads).toBeLessThan(10)
  })
})

test('the end of a lease with many small keys reads only a sample of them', () => {
  const layered = new Layered()
  const { model } = layered
  model.largeDeleteBytes = 1024 * 1024
  model.apply({ ...stamp, type: 'grantLease', ttlMs: 5_000 })
  for (let i = 0; i < 1_000; i++)
    model.apply(txn({ op: 'put', key: keyOf(i), value: new Uint8Array(1), lease: 1 }))
  layered.seal()
  layered.flush()
  model.apply({ type: 'expireLeases', leases: [1] })
  expect([model.stats.keys, layered.reads]).toEqual([0, 16])
})
