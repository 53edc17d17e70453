import { expect, onTestFinished, test, vi } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { open } from '../althing.ts'
import { partitionForKey } from '../topics/partition-for-key.ts'
import { idsOf, openCounters } from './actors.test-support.ts'
import { partitionForActor } from './partition-for-actor.ts'

async function openNotes() {
  const althing = await open('memory:', { homes: { a: 'memory:', b: 'memory:' } })
  onTestFinished(() => althing.close())
  const notes = althing.actors.open('notes', {
    state: { last: '', other: 0 },
    partitions: 8,
    methods: {
      write(self, text: string) {
        self.set('last', text)
        self.map('é').set('李', [text.length])
      },
    },
  })
  return { althing, notes, host: await notes.host() }
}

test('peeks find every stored value and id without a host, and at any moment of a move', async () => {
  const { notes, host } = await openNotes()
  const ids = idsOf(150)
  await Promise.all(ids.map((id) => notes.call(id, 'write', id)))
  await host.close()
  const addresses = ids.flatMap((id) => [
    { id, field: 'last' },
    { id, field: 'other' },
    { id, map: 'é', key: '李' },
  ])
  const check = async (): Promise<void> => {
    expect(await notes.peek(addresses)).toEqual(ids.flatMap((id) => [id, undefined, [id.length]]))
    const shared = ids.map((id) => notes.peek([{ id, field: 'last' }], { linger: 0 }))
    expect((await Promise.all(shared)).flat()).toEqual(ids)
    const page = await notes.peekIds('last', { prefix: 'actor-1', limit: 30, maxStale: '1s' })
    expect(page).toEqual(ids.toSorted().slice(1, 31))
  }
  for (const homes of [
    ['a', 'b'],
    ['main', 'b'],
  ]) {
    const moving = notes.setHomes(homes).then(() => true)
    do await check()
    while (!(await Promise.race([moving, new Promise((resolve) => setImmediate(resolve))])))
    await check()
  }
  expect(await notes.peekIds('other')).toEqual([])
})

test('a peek returns values that do not fit in one reply', async () => {
  const { notes } = await openNotes()
  for (const id of idsOf(20)) await notes.call(id, 'write', 'x'.repeat(900_000))
  const values = await notes.peek<string>(idsOf(20).map((id) => ({ id, field: 'last' })))
  expect(values.map((value) => value?.length)).toEqual(Array(20).fill(900_000))
})

test('bad addresses and options are refused', async () => {
  const { notes } = await openNotes()
  for (const [field, call] of Object.entries({
    addresses: () => notes.peek('ada' as never),
    id: () => notes.peek([null as never]),
    field: () => notes.peek([{ id: 'ada', field: 'lost' }]),
    key: () => notes.peek([{ id: 'ada', map: 'm', key: '' }]),
    maxStale: () => notes.peek([], { maxStale: -1 }),
    linger: () => notes.peek([], { linger: '2s' }),
    limit: () => notes.peekIds('last', { limit: 1_001 }),
  }))
    await expect(call()).rejects.toMatchObject({ code: 'invalid-argument', details: { field } })
})

test('the partition functions say where actors and messages are stored', async () => {
  const { althing, notes } = await openNotes()
  const topic = althing.topics.open('keys', { partitions: 5 })
  for (const id of ['李', ...idsOf(10)]) {
    await notes.call(id, 'write', '')
    expect(
      await althing.store.get(`/althing/actors/notes/ids/${partitionForActor(id, 8)}/${id}`),
    ).toBeDefined()
    expect(await topic.publish(1, { key: id })).toMatchObject({ partition: partitionForKey(id, 5) })
  }
})

test('concurrent peeks with a linger share requests, and others do not', async () => {
  const { althing, notes, host } = await openNotes()
  const ids = idsOf(200)
  await Promise.all(ids.map((id) => notes.call(id, 'write', id)))
  await host.close()
  await notes.peek([])
  const txn = vi.spyOn(althing.raw, 'txn')
  for (const [linger, requests] of [
    [0, 2],
    ['20ms', 2],
    [undefined, 200],
  ] as const) {
    txn.mockClear()
    const values = await Promise.all(ids.map((id) => notes.peek([{ id, field: 'last' }], { linger })))
    expect(values.flat()).toEqual(ids)
    expect(txn.mock.calls.filter(([{ then }]) => then?.[0]?.key.includes('/last/'))).toHaveLength(requests)
  }
})

test('an aborted or forbidden peek does not fail the others of its batch', async () => {
  const { althing, notes } = await openNotes()
  await notes.call('ada', 'write', 'hello')
  await notes.peek([])
  const txn = althing.raw.txn.bind(althing.raw)
  vi.spyOn(althing.raw, 'txn').mockImplementation((request, options) =>
    request.then?.some(({ key }) => key.endsWith('/eve'))
      ? Promise.reject(refusal('permission-denied', 'no'))
      : txn(request, options),
  )
  const peek = (id: string, signal?: AbortSignal) =>
    notes.peek([{ id, field: 'last' }], { linger: 0, signal }).catch(({ code }: AlthingError) => code)
  expect(await Promise.all([peek('ada', AbortSignal.abort()), peek('ada')])).toEqual(['aborted', ['hello']])
  expect(await Promise.all([peek('eve'), peek('ada')])).toEqual(['permission-denied', ['hello']])
})

test.each([1, 2, 3])(
  'a shared peek sees every acknowledged write, and waits one linger at most (seed %i)',
  (seed) =>
    simulate(async (app) => {
      const { world } = app
      const counters = openCounters(app)
      await counters.host({ linger: 0 })
      const timeToSee = async (id: string, linger: number): Promise<number> => {
        const count = await counters.call(id, 'add', 1)
        const startMs = world.clock.monotonicMs()
        expect(await counters.peek([{ id, field: 'count' }], { linger })).toEqual([count])
        return world.clock.monotonicMs() - startMs
      }
      expect(await timeToSee('alone', 1_000)).toBeLessThan(50)
      const callers = idsOf(10).map(async (id, index) => {
        for (let round = 0; round < 10; round++) {
          await sleep(world, index)
          expect(await timeToSee(id, round < 5 ? 0 : 100)).toBeLessThan(150)
        }
      })
      await Promise.all(callers)
    }, seed),
)
