import { expect, test } from 'vitest'
import { type App, keysUnder, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import { BusService } from './bus.ts'
import { directPrefix, messagesPrefix } from './bus-keys.ts'

function withSlowBroadcasts(app: App, delayMs: number): App {
  const watch: Store['watch'] = (request) => {
    const real = app.store.watch(request)
    return {
      close: () => real.close(),
      async *[Symbol.asyncIterator]() {
        for await (const batch of real) {
          if (batch.kind === 'events' && request.key === messagesPrefix) await sleep(app.world, delayMs)
          yield batch
        }
      },
    }
  }
  return { ...app, store: overriding(app.store, { watch }) }
}

test.each([
  ['a request does not overtake what its sender published before', 300, ['published']],
  ['a stuck watch of broadcasts only delays a request', 60_000, []],
])('%s', (_, delayMs, expected) =>
  simulate(async (app) => {
    await using asker = new BusService(app)
    await using replier = new BusService(withSlowBroadcasts(app, delayMs))
    const seen: unknown[] = []
    await replier.subscribe('news', ({ data }) => seen.push(data))
    await replier.reply('seen', () => seen)
    await asker.publish('news', 'published')
    expect(await asker.request('seen', null)).toEqual(expected)
  }),
)

test('a replier keeps no key for each requester that it has answered', () =>
  simulate(async (app) => {
    await using replier = new BusService(app)
    await replier.reply('echo', ({ data }) => data)
    for (let i = 0; i < 5; i++) {
      await using asker = new BusService(app)
      expect(await asker.request('echo', i)).toBe(i)
    }
    expect(await keysUnder(app.store, directPrefix)).toHaveLength(1)
    expect(await keysUnder(app.store, messagesPrefix)).toEqual([])
  }))

test.each([
  ['outlasts the default timeout', {}, ['fulfilled']],
  ["keeps the caller's timeout", { timeout: '5s' }, ['fulfilled', 'rejected']],
])('a burst of requests over a slow store %s', (_, options, ends) =>
  simulate(async (app) => {
    const txn: Store['txn'] = (...args) => sleep(app.world, 1_000).then(() => app.store.txn(...args))
    await using asker = new BusService({ ...app, store: overriding(app.store, { txn }) })
    await using replier = new BusService(app)
    await replier.reply('size', ({ data }) => String(data).length)
    const text = 'x'.repeat(100_000)
    const all = await Promise.allSettled(
      Array.from({ length: 100 }, () => asker.request('size', text, options)),
    )
    expect([...new Set(all.map(({ status }) => status))]).toEqual(ends)
  }),
)

test('replies share writes, while their handlers run one at a time', () =>
  simulate(async (app) => {
    const txn: Store['txn'] = (...args) => sleep(app.world, 100).then(() => app.store.txn(...args))
    await using asker = new BusService(app)
    await using replier = new BusService({ ...app, store: overriding(app.store, { txn }) })
    let running = 0
    await replier.reply('count', async () => {
      running++
      await sleep(app.world, 1)
      return running--
    })
    const counts = await Promise.all(Array.from({ length: 500 }, () => asker.request('count', null)))
    expect(new Set(counts)).toEqual(new Set([1]))
  }))
