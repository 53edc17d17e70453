import { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { describe, expect, test } from 'vitest'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { TypedStore } from '../../core/store/typed-store.ts'
import { BatchQueue } from './batch-queue.ts'
import { Calls } from './calls.ts'
import type { ServerConnection } from './server.ts'

type Numbers = readonly number[]

/** Serves 100 requests a second until it dies. It never answers a negative one. The default timeout is a second. */
function slowServer(world: World, livesMs = Infinity) {
  const deathMs = world.clock.monotonicMs() + livesMs
  const connection: ServerConnection<Numbers, Numbers> = {
    name: 'slow',
    maxCalls: 10,
    async run(compose, attempt) {
      const requests = attempt.send(compose)
      await sleep(world, requests.includes(-1) ? 1e6 : 100)
      if (world.clock.monotonicMs() > deathMs) throw new Error('refused')
      return requests
    },
    errorOf: (error) => new AlthingError('unavailable', String(error)),
    listen: () => () => {},
    close: async () => {},
  }
  const calls = new Calls(world, connection, 1_000)
  const same = (all: Numbers): Numbers => all
  const batches = { bytesOf: () => 1, callOf: same, repliesOf: same }
  const queue = new BatchQueue(calls, batches, { isMutation: true, maxSent: 1, requestsMax: 10 })
  return {
    batched: (i: number, options: CallOptions = {}) => queue.submit(i, options),
    single: (i: number, options: CallOptions = {}) =>
      calls.repeat(options, (attempt) => calls.run(() => [i], attempt)),
  }
}

/** The distinct ends, and the virtual seconds until the last. */
async function burst({ clock }: World, length: number, call: (i: number) => Promise<unknown>) {
  const startMs = clock.monotonicMs()
  const all = await Promise.allSettled(Array.from({ length }, (_, i) => call(i)))
  const ends = new Set(all.map((end) => (end.status === 'fulfilled' ? 'ok' : end.reason.code)))
  return { ends: [...ends], seconds: Math.round((clock.monotonicMs() - startMs) / 1_000) }
}

describe.each(['batched', 'single'] as const)('a burst of %s calls', (kind) => {
  test.each([
    ['outlasts the default timeout', Infinity, {}, ['ok'], 5],
    ['reports a dead server after one timeout', 0, {}, ['unavailable'], 1],
    ['reports a server one timeout after its death', 2_000, {}, ['ok', 'unavailable'], 3],
    [
      "keeps the caller's timeout, and does not blame the server",
      Infinity,
      { timeoutMs: 2_050 },
      ['ok', 'timeout'],
      2,
    ],
  ])('%s', (_, livesMs, options, ends, seconds) =>
    simulate(async ({ world }) => {
      const call = slowServer(world, livesMs)[kind]
      expect(await burst(world, 500, (i) => call(i, options))).toEqual({ ends, seconds })
    }),
  )

  test('ends with its shared signal', () =>
    simulate(async ({ world }) => {
      const [call, stop] = [slowServer(world)[kind], sharedAbortController()]
      world.timers.after(2_000, () => stop.abort())
      const ended = await burst(world, 500, (i) => call(i, { signal: stop.signal }))
      expect(ended).toEqual({ ends: ['ok', 'aborted'], seconds: 2 })
    }))
})

test('answers to later calls do not keep a lost call waiting', () =>
  simulate(async ({ world }) => {
    const { single } = slowServer(world)
    const [lost] = await Promise.all([burst(world, 1, () => single(-1)), burst(world, 500, single)])
    expect(lost).toEqual({ ends: ['timeout'], seconds: 1 })
  }))

test("a burst beyond a cluster client's window reports a partition after one timeout", () =>
  simulate(async ({ world, store }, bed) => {
    await store.range({ key: 'k' })
    bed.isolate('app')
    const alone = await burst(world, 1, () => store.range({ key: 'k' }))
    expect((await burst(world, 4_100, () => store.range({ key: 'k' }))).seconds).toBe(alone.seconds)
  }))

test('updates of one key outlast the default timeout', () =>
  simulate(async ({ world, store }) => {
    const slow = overriding(store, {
      range: (...given) => sleep(world, 100).then(() => store.range(...given)),
    })
    const typed = new TypedStore<number>(slow, undefined, world.clock, world.timers)
    expect((await burst(world, 100, () => typed.update('sum', (sum = 0) => sum + 1))).ends).toEqual(['ok'])
    expect((await typed.get('sum'))?.value).toBe(100)
  }))

test.each([
  [Infinity, ['ok'], 10],
  [0, ['unavailable'], 1],
])('leases do not age while their grants wait (the server lives %d ms)', (livesMs, ends, seconds) =>
  simulate(async ({ world, store }) => {
    const { batched } = slowServer(world, livesMs)
    const grantLease = (request: { ttlMs: number }) => batched(0).then(() => store.grantLease(request))
    const keeper = new LeaseKeeper(overriding(store, { grantLease }), world)
    expect(await burst(world, 1_000, async () => (await keeper.keep('5s')).abandon())).toEqual({
      ends,
      seconds,
    })
  }),
)
