import { expect, test } from 'vitest'
import { SharedReads } from './shared-reads.ts'
import { withBed } from './test-bed.test-support.ts'

test('shared reads find every key, also when their values do not fit one reply', () =>
  withBed(async ({ store, world }) => {
    await store.txn({ then: [{ op: 'put', key: 'large', value: new Uint8Array(400_000) }] })
    const reads = new SharedReads(store, world)
    const found = await Promise.all(Array.from({ length: 24 }, () => reads.read(['none', 'large'])))
    expect(found.map((kvs) => kvs.map((kv) => kv?.value.length))).toEqual(
      found.map(() => [undefined, 400_000]),
    )
  }))
