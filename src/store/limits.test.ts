import { afterAll, expect, test } from 'vitest'
import type { Operation } from '../contracts/store.ts'
import { open } from '../node/althing.ts'
import { bytesCodec } from './codecs.ts'

const althing = await open('memory:')
afterAll(() => althing.close())
const { store, raw } = althing
const mebibyte = 1024 * 1024

const put = (key: string, bytes = 0): Operation => ({ op: 'put', key, value: new Uint8Array(bytes) })
const puts = (length: number): Operation[] => Array.from({ length }, (_, i) => put(`k${i}`))
const isNew = { target: 'version', key: 'none', op: '=', value: 0 } as const

const limits: [
  name: string,
  last: number,
  next: number,
  code: string,
  call: (size: number) => Promise<unknown>,
][] = [
  ['the longest key', 4_096, 4_097, 'too-large', (size) => store.put('k'.repeat(size), 1)],
  ['the shortest key', 1, 0, 'invalid-argument', (size) => store.put('k'.repeat(size), 1)],
  ['the largest value', mebibyte, mebibyte + 1, 'too-large', (size) => raw.txn({ then: [put('v', size)] })],
  [
    'the largest transaction',
    2 * mebibyte,
    2 * mebibyte + 1,
    'too-large',
    (size) => raw.txn({ then: [put('a', mebibyte), put('b', size - mebibyte - 2)] }),
  ],
  ['the most operations', 128, 129, 'too-large', (size) => raw.txn({ then: puts(size), else: puts(128) })],
  [
    'the most comparisons',
    128,
    129,
    'too-large',
    (length) => raw.txn({ compare: Array.from({ length }, () => isNew) }),
  ],
  ['the shortest lease', 100, 99, 'invalid-argument', (ms) => store.grantLease(ms)],
  [
    'the longest lease',
    365 * 86_400_000,
    365 * 86_400_000 + 1,
    'invalid-argument',
    (ms) => store.grantLease(ms),
  ],
  [
    'the most renewals',
    1_000,
    1_001,
    'too-large',
    async (length) => raw.keepLeasesAlive?.(Array.from({ length }, () => 1)),
  ],
]

test.each(limits)('%s: %i works, and %i fails with %s', async (_name, last, next, code, call) => {
  await call(last)
  await expect(call(next)).rejects.toMatchObject({ code, outcome: 'none' })
})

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
