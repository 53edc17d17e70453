import { expect, onTestFinished, test } from 'vitest'
import { open } from '../../blocks/althing.ts'
import { runCommand } from '../../programs/command/command-run.test-support.ts'
import { EndpointFixture } from '../../interop/endpoints/endpoint-fixture.test-support.ts'
import { WireClient } from '../../interop/etcd/wire-client.test-support.ts'
import { methods } from '../../engines/etcd/messages.ts'
import { openHttpTestBed } from '../../programs/http/http-test-bed.test-support.ts'
import { writeTxn } from '../contracts/fenced-txn.ts'
import type { Store, WriteOptions } from '../contracts/store.ts'

const run = '/althing/transactions/run'
const all = ['/a', run, '/althing0', 'z']
const refused = {
  code: 'invalid-argument',
  message: expect.stringContaining('Althing keeps its state there'),
}

const fill = (store: Store) =>
  store.txn({ then: all.map((key) => ({ op: 'put', key, value: Uint8Array.of(49) })) })
const left = async (store: Store) =>
  (await store.range({ key: '/', end: null })).kvs.map(({ key }) => key).filter((key) => all.includes(key))

test("a run outlives deletePrefix('')", async () => {
  await using althing = await open('memory:')
  const order = althing.workflows.open('order', (workflow) => workflow.waitFor('paid'))
  await order.start(undefined, { id: 'a' })
  await fill(althing.raw)
  expect(await althing.store.deletePrefix('')).toBe(3)
  await order.signal('a', 'paid', 7)
  expect(await order.result('a')).toBe(7)
})

test("code can read Althing's own keys, but not write them", async () => {
  await using althing = await open('memory:')
  const { store, raw } = althing
  await fill(raw)
  const writes = [
    () => store.put(run, 2),
    () => store.delete(run),
    () => store.update(run, () => undefined),
    () => store.deletePrefix('/althing/'),
    () => store.deletePrefix('/althing/trans'),
    () => store.transaction().thenPut(run, 2).commit(),
    () => store.transaction().elsePut(run, 2).commit(),
    () => store.transaction().thenDelete(run).commit(),
  ]
  for (const write of writes) await expect((async () => await write())()).rejects.toMatchObject(refused)
  expect(await store.deletePrefix('/a')).toBe(2)
  expect([(await store.get(run))?.value, await left(raw)]).toEqual([1, [run, 'z']])
})

test('a low-level write refuses a SQL transaction that it cannot join', async () => {
  await using althing = await open('memory:')
  const write = async () => await writeTxn(althing.raw, {}, { transaction: {} } as WriteOptions)
  await expect(write()).rejects.toMatchObject({ details: { field: 'transaction' } })
})

test("the HTTP API spares Althing's own keys, and answers once for each operation", async () => {
  await using bed = await openHttpTestBed()
  const post = (...then: object[]) => ({
    method: 'POST',
    body: JSON.stringify({ then }),
    headers: { 'content-type': 'application/json' },
  })
  await using althing = await open(`althing://${bed.server.node.address}`)
  await fill(althing.raw)
  await bed.json(`/api/v1/kv/${encodeURIComponent(run)}`, { method: 'DELETE' }, 400)
  await bed.json(`/api/v1/kv/${encodeURIComponent(run)}`, { method: 'PUT', body: '2' }, 400)
  await bed.json('/api/v1/txn', post({ op: 'delete', prefix: '/althing/' }), 400)
  expect(
    await bed.json(
      '/api/v1/txn',
      post({ op: 'delete', prefix: '', previous: true }, { op: 'get', key: run }),
    ),
  ).toMatchObject({
    replies: [{ deleted: 3, previous: [{ key: '/a' }, { key: '/althing0' }, { key: 'z' }] }, { count: 1 }],
  })
})

test("the etcd API and the commands spare Althing's own keys, unless they are meant", async () => {
  const bed = await EndpointFixture.open({ nodes: 1, endpoints: ['etcd'] })
  onTestFinished(() => bed.close())
  using client = new WireClient(bed.address('etcd', 0))
  await fill(bed.store)
  await client.call(methods.deleteRange, { key: '\0', rangeEnd: '\0' })
  for (const range of [
    { key: run },
    { key: '/althing/', rangeEnd: '/althing0' },
    { key: '/althing/transactions/', rangeEnd: '/althing/transactions0' },
  ])
    expect(await client.outcome(methods.deleteRange, range)).toMatch(/^3 .*Althing keeps its state there/)
  const key = btoa(run)
  for (const [path, request] of [
    ['put', { key }],
    ['txn', { success: [{ request_put: { key } }] }],
    ['txn', { success: [{ request_delete_range: { key } }] }],
  ] as const) {
    const body = JSON.stringify(request)
    const answer = await fetch(`http://${bed.address('etcd')}/v3/kv/${path}`, { method: 'POST', body })
    expect(await answer.text()).toContain('Althing keeps its state there')
  }
  expect(await left(bed.store)).toEqual([run])
  await using engine = await open(`etcd://${bed.address('etcd')}`)
  await engine.raw.txn({ then: [{ op: 'put', key: run, value: Uint8Array.of(50) }] })
  await engine.raw.txn({
    then: [{ op: 'delete', key: '/althing/transactions/', end: '/althing/transactions0' }],
  })
  expect(await left(bed.store)).toEqual([])

  await fill(bed.store)
  const command = (...words: string[]) =>
    runCommand([...words, '--url', `althing://${bed.server(0).node.address}`])
  const txn = JSON.stringify({ then: [{ op: 'delete', key: run }] })
  for (const words of [
    ['del', run],
    ['put', run, '2'],
    ['txn', txn],
  ])
    expect((await command(...words)).err).toContain('Althing keeps its state there')
  expect((await command('del', '', '--prefix', '--yes')).out).toBe('3 deleted\n')
  expect((await command('put', run, '2', '--force')).code).toBe(0)
  expect((await command('del', run, '--force')).out).toBe('1 deleted\n')
})
