import { afterAll, beforeAll, expect, test } from 'vitest'
import { type HttpTestBed, openHttpTestBed } from './http-test-bed.test-support.ts'

let bed: HttpTestBed
beforeAll(async () => {
  bed = await openHttpTestBed()
})
afterAll(() => bed[Symbol.asyncDispose]())

function threePuts(bytes: number): Promise<Response> {
  const then = ['a', 'b', 'c'].map((key) => ({ op: 'put', key, value: 'v'.repeat(bytes) }))
  return bed.fetch('/api/v1/txn?timeout=60s', { method: 'POST', body: JSON.stringify({ then }) })
}

const list = (query: string) => bed.fetch(`/api/v1/kv?keysOnly&${query}`)

test.each<[string, (size: number) => Promise<Response>, number, number, number]>([
  ['a transaction has at most 2 MiB of keys and values', threePuts, 698_000, 699_051, 413],
  ['a page has at most 10,000 keys', (n) => list(`timeout=60s&limit=${n}`), 10_000, 10_001, 400],
  ['a call takes at most 60 s', (n) => list(`timeout=${n}ms`), 60_000, 60_001, 400],
])('%s', async (_, ask, within, beyond, status) => {
  expect([(await ask(within)).status, (await ask(beyond)).status]).toEqual([200, status])
})
