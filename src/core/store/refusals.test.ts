import { afterAll, expect, test } from 'vitest'
import { open } from '../../blocks/althing.ts'
import { bytesCodec } from './codecs.ts'

const althing = await open('memory:')
afterAll(() => althing.close())
const { store, raw } = althing
const mebibyte = 1024 * 1024

const long = 'k'.repeat(5_000)
const mistakes: [field: string, call: () => Promise<unknown>][] = [
  ['key', () => store.put('', 1)],
  ['key', () => store.put(long, 1, { ifRevision: 0 })],
  ['key', () => store.get(long)],
  ['key', () => store.delete(long)],
  ['key', () => store.update(long, () => 1)],
  ['key', () => store.watch(long)[Symbol.asyncIterator]().next()],
  ['prefix', () => store.list(long)],
  ['prefix', () => store.deletePrefix(long)],
  ['prefix', () => store.watchPrefix(long)[Symbol.asyncIterator]().next()],
  ['value', () => store.as(bytesCodec).put('k', new Uint8Array(mebibyte + 1))],
  ['lease', () => store.put('k', 1, { lease: -1 })],
  ['ifRevision', () => store.put('k', 1, { ifRevision: 1.5 })],
  ['revision', () => store.get('k', { revision: 0 })],
  ['limit', () => store.list('k', { limit: -1 })],
  ['then[1].key', () => store.transaction().thenPut('k', 1).thenDelete(long).commit()],
]

test.each(mistakes)("a refusal names the caller's argument: %s (%#)", async (field, call) => {
  const error = await call().then(
    () => new Error('it was accepted'),
    (refusal: Error) => refusal,
  )
  expect(error).toMatchObject({ outcome: 'none', details: { field } })
  expect(error.message.split(' ')[0]).toBe(field)
})

test('a read goes on after a key of the greatest length, and a transaction does not', async () => {
  const [first, second] = ['page/a', 'page/b'].map((key) => key.padEnd(4_096, 'x')) as [string, string]
  for (const key of [first, second]) await store.put(key, 1)
  const rest = { key: `${first}\0`, end: 'page0' }
  expect((await raw.range(rest)).kvs).toMatchObject([{ key: second }])
  expect((await store.list('page/', { order: 'descending', from: first })).items).toMatchObject([
    { key: first },
  ])
  const refused = { code: 'too-large' }
  await expect(raw.range({ ...rest, key: `${first}x` })).rejects.toMatchObject(refused)
  await expect(raw.txn({ then: [{ op: 'range', ...rest }] })).rejects.toMatchObject(refused)
})
