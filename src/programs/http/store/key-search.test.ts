import { expect, test } from 'vitest'
import type { RangeReply, RangeRequest } from '../../../core/contracts/store.ts'
import { maxExaminedKeys, searchKeys } from './key-search.ts'

/** A store of these keys, and how many it was asked for at a time. */
function storeOf(keys: readonly string[]) {
  const asked: (number | undefined)[] = []
  const read = async ({ key, limit }: RangeRequest): Promise<RangeReply> => {
    asked.push(limit)
    const start = keys.findIndex((each) => each >= key)
    const kvs = keys.slice(start, start + (limit ?? 0)).map((each) => ({
      key: each,
      value: new Uint8Array(),
      createRevision: 1,
      modRevision: 1,
      version: 1,
      lease: 0,
    }))
    return { revision: 7, kvs, count: keys.length - start, more: start + kvs.length < keys.length }
  }
  return { read, asked }
}

const numbered = (count: number): string[] =>
  Array.from({ length: count }, (_, i) => `user/${String(i).padStart(7, '0')}`)

test('finds a key by its middle and its end, and says that all were looked at', async () => {
  const { read } = storeOf(['a/ann/1', 'b/ann', 'c/bob'])
  const found = await searchKeys(read, { key: '', end: null, contains: 'ann', limit: 10 })
  expect(found.kvs.map(({ key }) => key)).toEqual(['a/ann/1', 'b/ann'])
  expect(found).toMatchObject({ examined: 3, count: 3, more: false })
})

test('a search for what is rare ends at its bound, and goes on after the last key that it looked at', async () => {
  const { read, asked } = storeOf([...numbered(maxExaminedKeys), 'user/needle'])
  const first = await searchKeys(read, { key: '', end: null, contains: 'needle', limit: 10 })
  expect(first).toMatchObject({ kvs: [], examined: maxExaminedKeys, count: maxExaminedKeys + 1, more: true })
  // However many there are, the node is never held up by more than a few at a time.
  expect(Math.max(...asked.map((limit) => limit ?? Infinity))).toBeLessThanOrEqual(2_000)
  const rest = await searchKeys(read, { key: `${first.last}\0`, end: null, contains: 'needle', limit: 10 })
  expect(rest).toMatchObject({ kvs: [{ key: 'user/needle' }], examined: 1, more: false })
})

test('a page that is full ends at its last find, so that the next one leaves none out', async () => {
  const keys = numbered(5_000)
  const { read } = storeOf(keys)
  const found: string[] = []
  for (let key = '', more = true; more;) {
    const page = await searchKeys(read, { key, end: null, contains: '7', limit: 100 })
    expect(page.kvs.length).toBeLessThanOrEqual(100)
    found.push(...page.kvs.map((kv) => kv.key))
    more = page.more
    key = `${page.last}\0`
  }
  expect(found).toEqual(keys.filter((each) => each.includes('7')))
})
