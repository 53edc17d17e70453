// Waiters that can all go on must not wake one after the other. Times are the simulator's.
import { expect, test } from 'vitest'
import { type App, overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Store } from '../../core/contracts/store.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { LockService } from '../locks/lock.ts'
import { ResilienceService } from '../resilience/resilience-service.ts'
import { SemaphoreService } from './semaphore.ts'

const tripMs = 10
const workMs = 200

/** Each read and transaction takes a round trip, and is counted. */
function far({ store, ...app }: App): App & { readonly counts: { trips: number } } {
  const counts = { trips: 0 }
  const txn: Store['txn'] = async (request, options) => {
    counts.trips += 1
    await sleep(app.world, tripMs)
    return await store.txn(request, options)
  }
  const range: Store['range'] = async (request, options) => {
    counts.trips += 1
    await sleep(app.world, tripMs)
    return await store.range(request, options)
  }
  return { ...app, store: overriding(store, { txn, range }), counts }
}

async function timeOf(
  { world }: App,
  callers: number,
  call: (i: number) => Promise<unknown>,
): Promise<number> {
  const startMs = world.clock.monotonicMs()
  await Promise.all(Array.from({ length: callers }, (_, i) => call(i)))
  return world.clock.monotonicMs() - startMs
}

test('200 callers keep the 25 permits of a semaphore at work, for a few round trips each', () =>
  simulate(async (near) => {
    const app = far(near)
    const semaphores = new SemaphoreService(app)
    let [holders, peak] = [0, 0]
    const tookMs = await timeOf(app, 200, () =>
      semaphores.with('uploads', { limit: 25 }, async () => {
        peak = Math.max(peak, ++holders)
        await sleep(app.world, workMs)
        holders -= 1
      }),
    )
    expect(peak).toBe(25)
    expect((200 * workMs) / tookMs).toBeGreaterThan(18)
    // Each caller enters, confirms and releases. Reads are shared.
    expect(app.counts.trips).toBeLessThanOrEqual(4 * 200)
  }))

test('a waiter at the front gets its permit without a read, and knows who holds beside it', () =>
  simulate(async (near) => {
    const app = far(near)
    const semaphores = new SemaphoreService(app)
    const leaving = new AbortController()
    const acquire = () => semaphores.acquire('pool', { limit: 4, signal: leaving.signal })
    const held = await Promise.all(Array.from({ length: 4 }, acquire))
    const waiters = Array.from({ length: 12 }, acquire)
    for (const waiter of waiters.slice(0, 8)) {
      await sleep(app.world, 1_000)
      await held.shift()?.release()
      const releasedMs = app.world.clock.monotonicMs()
      const permit = await waiter
      held.push(permit)
      // The one round trip confirms the turn.
      expect(app.world.clock.monotonicMs() - releasedMs).toBeLessThan(2 * tripMs)
      expect(permit.stamp).toMatchObject({ live: held.map(({ token }) => token) })
    }
    leaving.abort()
    await Promise.allSettled(waiters)
  }))

test.each([[[1, 1, 1, 1, 1]], [[3, 1]], [[1, 2, 2]]])(
  'waiters for %j permits that are served together go on in their order',
  (sizes) =>
    simulate(async (near) => {
      const app = far(near)
      const semaphores = new SemaphoreService(app)
      const limit = sizes.reduce((sum, permits) => sum + permits)
      const all = await semaphores.acquire('pool', { limit, permits: limit })
      const order: number[] = []
      for (const [i, permits] of sizes.entries()) {
        void semaphores.acquire('pool', { limit, permits }).then(() => order.push(i))
        await sleep(app.world, 100)
      }
      await all.release()
      await sleep(app.world, 3 * tripMs)
      expect(order).toEqual([...sizes.keys()])
    }),
)

test.each(['one process', 'a process each'])(
  'a burst with a higher limit gets no permit beyond that of the holders: %s',
  (from) =>
    simulate(async (near) => {
      const app = far(near)
      const shared = new SemaphoreService(app)
      for (let i = 0; i < 2; i++) await shared.acquire('pool', { limit: 2 })
      const callers = Array.from({ length: 30 }, () =>
        (from === 'one process' ? shared : new SemaphoreService(app)).acquire('pool', { limit: 4 }).then(
          () => 'held',
          ({ code }) => code,
        ),
      )
      expect(new Set(await Promise.all(callers))).toEqual(new Set(['conflict']))
    }),
)

test('a caller with a wrong limit does not fail the others of its burst', () =>
  simulate(async (app) => {
    const semaphores = new SemaphoreService(app)
    const all = await semaphores.acquire('pool', { limit: 2, permits: 2 })
    const callers = Promise.allSettled(
      Array.from({ length: 20 }, (_, i) => semaphores.with('pool', { limit: i === 7 ? 3 : 2 }, () => i)),
    )
    await sleep(app.world, 1_000)
    await all.release()
    expect((await callers).flatMap(({ status }, i) => (status === 'rejected' ? [i] : []))).toEqual([7])
  }))

test('callers that arrive together share a read of the line, and still meet its limit', () =>
  simulate(async ({ store, ...app }) => {
    let keysRead = 0
    const txn: Store['txn'] = async (request, options) => {
      const reply = await store.txn(request, options)
      for (const each of reply.replies) if (each.op === 'range') keysRead += each.kvs.length
      return reply
    }
    const semaphores = new SemaphoreService({ ...app, store: overriding(store, { txn }) })
    const outcomes: unknown[] = []
    const leaving = new AbortController()
    const callers = Array.from({ length: 200 }, (_, i) =>
      semaphores.acquire('uploads', { limit: i === 150 ? 200 : 25, signal: leaving.signal }).then(
        () => outcomes.push('held'),
        ({ code }) => outcomes.push(code),
      ),
    )
    await sleep(app.world, 2_000)
    expect(outcomes.toSorted()).toEqual(['conflict', ...Array.from({ length: 25 }, () => 'held')])
    // Without sharing, most callers read 50 keys.
    expect(keysRead).toBeLessThan(5 * 200)
    leaving.abort()
    await Promise.all(callers)
  }))

test('a waiter wakes although those before it got their permits while they were still reading', () =>
  simulate(async (app) => {
    const range: Store['range'] = async (request, options) => {
      await sleep(app.world, 500)
      return await app.store.range(request, options)
    }
    const slow = new SemaphoreService({ ...app, store: overriding(app.store, { range }) })
    const near = new SemaphoreService(app)
    const all = await near.acquire('pool', { limit: 8, permits: 8 })
    const leaving = new AbortController()
    const early = Promise.allSettled(
      Array.from({ length: 12 }, () => slow.acquire('pool', { limit: 8, signal: leaving.signal })),
    )
    const late = Array.from({ length: 8 }, () => slow.acquire('pool', { limit: 8 }))
    await sleep(app.world, 100)
    const last = near.acquire('pool', { limit: 8, waitTimeout: '5s' })
    await sleep(app.world, 100)
    leaving.abort()
    await early
    await all.release()
    await (await Promise.all(late)).at(-1)?.release()
    expect((await last).isHeld).toBe(true)
  }))

test.each([1, 2, 3])('requests of all sizes are served, and stay within the limit (seed %i)', (seed) =>
  simulate(async (app) => {
    const random = new SeededRandom(seed)
    const semaphores = new SemaphoreService(app)
    let taken = 0
    await timeOf(app, 60, async () => {
      const [permits, waitTimeout] = [random.pick([1, 1, 1, 2, 6]), random.pick([300, 60_000, 60_000])]
      const work = async (): Promise<void> => {
        expect((taken += permits)).toBeLessThanOrEqual(6)
        await sleep(app.world, random.integer(0, workMs))
        taken -= permits
      }
      await semaphores.with('pool', { limit: 6, permits, waitTimeout }, work).catch((error: unknown) => {
        expect([waitTimeout, error]).toMatchObject([300, { code: 'timeout' }])
      })
    })
  }, seed),
)

test('the readers behind a writer get the lock together', () =>
  simulate(async (near) => {
    const app = far(near)
    const locks = new LockService(app)
    const writer = await locks.acquire('report')
    const readers = Array.from({ length: 50 }, () => locks.acquire('report', { mode: 'read' }))
    await sleep(app.world, 2_000)
    await writer.release()
    expect(await timeOf(app, 50, async (i) => await readers[i])).toBeLessThan(2 * tripMs)
  }))

test.each([
  ['a bulkhead', { bulkhead: { calls: 25, queue: 200, wait: '1m' } }],
  ['a rate limit', { limit: { calls: 125, every: '1s', wait: '1m' } }],
  ['a shared rate limit', { limit: { calls: 125, every: '1s', wait: '1m', shared: true } }],
] as const)('%s lets its waiters go on together', (_, rules) =>
  simulate(async (near) => {
    const app = far(near)
    const policy = new ResilienceService(app).policy('uploads', { ...rules, timeout: '1m' })
    const tookMs = await timeOf(app, 200, () => policy.run(() => sleep(app.world, workMs)))
    expect(tookMs).toBeLessThan(10 * workMs)
    expect(app.counts.trips).toBeLessThan(20)
  }),
)
