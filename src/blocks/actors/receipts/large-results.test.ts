import { expect, test } from 'vitest'
import { prefixRange } from '../../../core/base/bytes.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import {
  type App,
  keysUnder,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { TxnRequest } from '../../../core/contracts/store.ts'
import { type Counter, openCounters, spawnHost } from '../actors.test-support.ts'

const results = '/althing/actors/counters/results/'
const large = 'secret'.repeat(330_000)
const hooks = {
  keepKeysFor: '1h',
  run(self: Counter, length: string) {
    self.set('count', self.state.count + 1)
    return large.slice(0, Number(length))
  },
}
const whole = String(large.length)

/** Lets `intercept` handle each commit that has a part or the count. */
const watching =
  (intercept: (commit: () => Promise<never>) => Promise<never>) =>
  (app: App): App => {
    const isWatched = ({ then = [] }: TxnRequest) =>
      then.some(({ op, key }) => op === 'put' && (key.startsWith(results) || key.includes('/count/')))
    const txn = (request: TxnRequest) => {
      const commit = () => app.store.txn(request) as Promise<never>
      return isWatched(request) ? intercept(commit) : commit()
    }
    return { ...app, store: overriding(app.store, { txn }) }
  }

test.each([1, 3, 4])(
  'a call with a large result takes effect once if its host dies after write %i of 4',
  (last) =>
    simulate(async (app, bed) => {
      let count = 0
      const change = watching(async (commit) => {
        const reply = await commit()
        if (++count < last) return reply
        bed.process('first').crash()
        return await new Promise<never>(() => {})
      })
      await spawnHost(bed, 'first', { hooks, change })
      const counters = openCounters(app, hooks)
      const result = counters.call('a', 'run', whole)
      await sleep(app.world, 3_000)
      await spawnHost(bed, 'second', { hooks })
      expect([(await result) === large, await counters.call('a', 'get'), count]).toEqual([true, 1, last])
    }),
)

test.each([1_000_000, large.length])('a key outlasts its receipt with a result of %i bytes', (length) =>
  simulate(async (app) => {
    const counters = openCounters(app, hooks)
    await counters.host()
    const run = async () => ((await counters.call('a', 'run', String(length), { key: 'k' })) as string).length
    await run()
    await sleep(app.world, 120_000)
    expect([await run(), await counters.call('a', 'get')]).toEqual([length, 1])
  }),
)

test('the parts of a result without a key expire', () =>
  simulate(async (app) => {
    const counters = openCounters(app, hooks)
    await counters.host()
    await counters.call('a', 'run', whole)
    expect(await keysUnder(app.store, results)).not.toEqual([])
    await sleep(app.world, 400_000)
    expect(await keysUnder(app.store, results)).toEqual([])
  }))

test('an erasure covers the parts of a result', () =>
  simulate(async (app) => {
    const counters = openCounters(app, hooks)
    await counters.host()
    await counters.call('a', 'run', whole, { key: 'k' })
    const stored = async () =>
      (await readWholeRange(app.store, prefixRange(results))).kvs.map(({ value }) =>
        Buffer.from(value).toString(),
      )
    expect((await stored()).some((text) => text.includes('secret'))).toBe(true)
    await counters.destroy('a', { erase: true })
    expect((await stored()).some((text) => text.includes('secret'))).toBe(false)
    await expect(counters.call('a', 'run', whole, { key: 'k' })).rejects.toMatchObject({ code: 'not-found' })
  }))

test('a store that refuses a part fails the call, and keeps none of its changes', () =>
  simulate(async (app, bed) => {
    let count = 0
    const change = watching((commit) =>
      ++count === 2 ? Promise.reject(refusal('no-space', 'full')) : commit(),
    )
    await spawnHost(bed, 'host', { hooks, change })
    const counters = openCounters(app, hooks)
    await expect(counters.call('a', 'run', whole)).rejects.toMatchObject({ code: 'no-space' })
    expect(await counters.call('a', 'get')).toBe(0)
  }))
