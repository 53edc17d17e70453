import { expect, test } from 'vitest'
import { type App, keysUnder, overriding, simulate } from '../../../core/block/test-bed.test-support.ts'
import type { TxnRequest } from '../../../core/contracts/store.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { type Counter, hostScripted, idsOf, openCounters, spawnHost } from '../actors.test-support.ts'

const large = 'é'.repeat(1_100_000)
const partsOf = async ({ store }: App) =>
  (await keysUnder(store, '/althing/actors/counters/data/')).filter((key) => key.includes('parts\t'))
const lengths = async (self: Counter) => (await self.list<string>('log').slice()).map(({ length }) => length)

test('a list keeps items beyond one transaction, and deletes their parts with them', () =>
  simulate(async (app) => {
    const { inside } = await hostScripted(app)
    await inside('a', (self) => self.list('log').push('a', large, 'bb'))
    // So many items need a redo log.
    await inside('a', (self) => self.list('log').push(...idsOf(200), `${large}!`))
    expect(await inside('a', async (self) => (await self.list('log').at(1)) === large)).toBe(true)
    expect(await partsOf(app)).toHaveLength(6)
    await inside('a', (self) => self.list('log').keepLast(1))
    expect([await inside('a', lengths), (await partsOf(app)).length]).toEqual([[large.length + 1], 3])
    await inside('a', (self) => self.list('log').clear())
    expect(await partsOf(app)).toEqual([])
    const tooMuch = inside('a', (self) => self.list('log').push('x'.repeat(32 * 1024 * 1024)))
    await expect(tooMuch).rejects.toMatchObject({ code: 'too-large' })
  }))

test.each([1, 3, 4])('a large item is added once if its host dies after write %i of 4', (last) =>
  simulate(async (app, bed) => {
    const hooks = {
      run: (self: Counter, what: string) => (what ? self.list('log').push(large) : lengths(self)),
    }
    let count = 0
    const change = (own: App): App => {
      const txn = async (request: TxnRequest) => {
        const reply = await own.store.txn(request)
        const isOfList = request.then?.some(({ op, key }) => op === 'put' && key.includes('\tlog\t'))
        if (!isOfList || ++count < last) return reply
        bed.process('first').crash()
        void spawnHost(bed, 'second', { hooks })
        return await new Promise<never>(() => {})
      }
      return { ...own, store: overriding(own.store, { txn }) }
    }
    await spawnHost(bed, 'first', { hooks, change })
    const counters = openCounters(app, hooks)
    await counters.call('a', 'run', 'push')
    expect([await counters.call('a', 'run', ''), count]).toEqual([[large.length], last])
  }),
)

test('an actor keeps the bigints and bytes of a result', () =>
  simulate(async (app) => {
    const { inside } = await hostScripted(app)
    const result = parseExactJson('{"count":5\t,"bytes":{"type":"Buffer" \t,"data":[1,2]}}')
    await inside('a', (self) => {
      self.list('log').push(result)
      self.map('last').set('turn', result)
      self.set('count', 5n as never)
    })
    const kept = { count: 5n, bytes: Buffer.of(1, 2) }
    const read = async (self: Counter) => [await self.list('log').at(0), await self.map('last').get('turn')]
    expect(await inside('a', read)).toEqual([kept, kept])
  }))
