import { expect, test } from 'vitest'
import { openHttpTestBed } from '../http-test-bed.test-support.ts'

const json = (method: string, body: unknown): RequestInit => ({
  method,
  body: JSON.stringify(body),
  headers: { 'content-type': 'application/json' },
})

test('keys of a sharded store are read and written over HTTP, with a session in a header', async () => {
  await using bed = await openHttpTestBed()
  const key = '/api/v1/kv/ann?shards=users'
  const create = () => bed.json('/api/v1/shards/users', json('PUT', { count: 2 }))
  await bed.json(key, json('PUT', 1), 404)
  expect(await bed.json('/api/v1/shards')).toEqual([])
  expect(await create()).toEqual({ isNew: true })

  const written = await bed.fetch(key, json('PUT', 1))
  const token = written.headers.get('althing-session') ?? ''
  expect(token).toMatch(/^1~/)
  const read = await bed.fetch(`${key}&consistency=session&raw=true`, {
    headers: { 'althing-session': token },
  })
  expect([await read.text(), read.headers.get('althing-session')]).toEqual(['1', token])
  await bed.json('/api/v1/kv/ann', undefined, 404)
  await bed.json('/api/v1/txn?shards=users', json('POST', { then: [{ op: 'put', key: 'bob', value: '2' }] }))
  expect(await bed.json('/api/v1/kv?shards=users&consistency=eventual&maxStaleness=1ms')).toMatchObject({
    items: [{ key: 'ann' }, { key: 'bob' }],
  })
  await bed.json(key, { headers: { 'althing-session': 'no token' } }, 400)
  await bed.json(`${key}&maxStaleness=1s`, undefined, 400)

  const metrics = await (await bed.fetch('/metrics')).text()
  const keys = [...metrics.matchAll(/^althing_shard_keys\{.*store="users".*\} (\d+)$/gm)]
  expect(keys.reduce((sum, [, count]) => sum + Number(count), 0)).toBe(2)

  await bed.json('/api/v1/shards/users', { method: 'DELETE' })
  await create()
  expect(await bed.json(key, json('PUT', 3))).toMatchObject({ key: 'ann' })
  expect(await bed.json('/api/v1/kv?shards=users')).toMatchObject({ count: 1 })
})
