// One program for each difference between 0.2 and 0.3, run in the simulator under each setting.
// The rows that need real sockets or PostgreSQL are tested beside their blocks.
import { aggregates } from 'althing/streams'
import { describe, expect, test, vi } from 'vitest'
import { createHttpCache } from '../../src/blocks/cache/http/http-cache.ts'
import { retryAfter } from '../../src/blocks/queues/job-errors.ts'
import { simulated } from '../../src/blocks/streams/job-fixture.test-support.ts'
import type { Saga } from '../../src/blocks/workflows/engine/workflow-context.ts'
import type { RunRecord } from '../../src/blocks/workflows/model/run-record.ts'
import { type Difference, differences } from '../../src/core/contracts/differences.ts'
import { asAlthingError, refusal } from '../../src/core/contracts/errors.ts'
import { pause } from '../../src/core/contracts/waiting.ts'
import type { Compatibility } from '../../src/core/contracts/world.ts'
import { Althing } from '../../src/index.ts'

const under = (compatibility: Compatibility | undefined, { raw, world }: Althing) =>
  new Althing(raw, world, { compatibility })
const settle = ({ world }: Althing, ms = 3_000) => pause(world, ms)
const hang = () => new Promise<never>(() => {})
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    (error: unknown) => asAlthingError(error).code,
  )
const within = (althing: Althing, ms: number, call: Promise<unknown>) =>
  Promise.race([outcomeOf(call), settle(althing, ms).then(() => 'waiting')])

const circular: Record<string, unknown> = {}
circular['self'] = circular
const recordKey = '/althing/transactions/open/order/7'

function runAll(althing: Althing, bodies: readonly ((saga: Saga) => Promise<unknown>)[], timeout?: number) {
  const runs = bodies.map((body, i) => althing.workflows.saga(`w${i}`, body).run(null, { timeout }))
  return Promise.all(runs.map((run) => within(althing, 8_000, run)))
}

type Program = readonly [old: unknown, current: unknown, run: (althing: Althing) => Promise<unknown>]

const programs: Partial<Record<Difference, Program>> = {
  'saga-limits': [
    ['done', 'done', 'done', 'failed'],
    Array(4).fill('waiting'),
    (althing) =>
      runAll(althing, [
        (saga) => saga.step('a', () => circular).catch(() => {}),
        (saga) => saga.transaction('a', () => circular).catch(() => {}),
        (saga) => saga.step('a', ({ attempt, heartbeat }) => heartbeat(attempt === 1 ? circular : 1)),
        (saga) => saga.step('a', () => {}).then(() => saga.sleep('b', Number.NaN)),
      ]),
  ],
  'unread-start': [
    1,
    2,
    async (althing) => {
      let charges = 0
      const order = althing.workflows.saga('order', async (saga) => {
        await saga.waitFor('pay')
        await saga.step('charge', () => settle(althing, 500).then(() => charges++))
      })
      await order.signalWithStart('7', 'pay', 30)
      await order.signalWithStart('7', 'pay', 30)
      await settle(althing)
      return charges
    },
  ],
  'step-stop': [
    ['done', 'failed', 'failed', 'waiting'],
    Array(4).fill('waiting'),
    async (althing) => {
      const slow = () => settle(althing, 9_000)
      const compensate = () => {}
      const lose = async (saga: Saga) => {
        await saga.race({ a: saga.step('a', slow, { compensate }), b: saga.sleep('b', 100) })
        throw new Error('too slow')
      }
      return await runAll(
        althing,
        [
          (saga) => saga.step('a', ({ attempt }) => (attempt > 1 ? undefined : slow()), { timeout: 100 }),
          (saga) => saga.step('a', slow, { compensate }),
          lose,
          (saga) => saga.step('a', slow, { compensate, stopTimeout: '1m' }),
        ],
        4_000,
      )
    },
  ],
  'step-attempts': [
    ['failed'],
    ['waiting'],
    (althing) =>
      runAll(althing, [
        (saga) => saga.step('a', () => Promise.reject(retryAfter('1s', 'busy', { counts: false }))),
      ]),
  ],
  'saga-drain': [
    ['debit', 'credit'],
    ['debit'],
    async (althing) => {
      const order = althing.workflows.saga('order', async (saga) => {
        await saga.step('debit', () => settle(althing, 5_000))
        await saga.step('credit', () => {}, { compensate: () => {} })
      })
      await order.start(null, { id: '7' })
      await settle(althing)
      await althing.workflows.drain()
      // A worker of 0.2 would compensate any step that is listed here.
      return (await order.history('7')).steps.map(({ name }) => name)
    },
  ],
  'job-overrun': [
    'done',
    'waiting',
    async (althing) => {
      const queue = althing.queues.open('q', { attempts: 2 })
      queue.process(({ attempt }) => (attempt > 1 ? undefined : hang()), { timeout: '2s' })
      return await within(althing, 8_000, (await queue.add(1)).result())
    },
  ],
  'load-wait': [
    ['done', 'done'],
    ['waiting', 'waiting'],
    async (althing) => {
      let isDown = true
      const prices = althing.caches.open('prices', { load: () => (isDown ? hang() : 42) })
      const page = createHttpCache({ world: althing.world }).fetch(async () =>
        isDown ? await hang() : new Response(null),
      )
      const ask = (ms: number) =>
        Promise.all(
          [prices.get('lamp'), page(new Request('http://127.0.0.1/'))].map((call) =>
            within(althing, ms, call),
          ),
        )
      await ask(6_000)
      isDown = false
      return await ask(12_000)
    },
  ],
  'hand-over-timeout': [
    'done',
    'waiting',
    async (althing) => {
      const topic = althing.topics.topic('t', { partitions: 1 })
      await topic.publish(1)
      await topic.consume('group')[Symbol.asyncIterator]().next()
      return await within(althing, 35_000, althing.drain())
    },
  ],
  'peer-address': [
    [[], []],
    [['10.0.0.1'], ['10.0.0.1']],
    async ({ actors, compute, raw, world }) => {
      const asked: unknown[] = []
      Object.assign(raw, { serverHosts: ['10.0.0.1'] })
      Object.assign(world.network, { localHostFor: async (hosts: unknown) => void asked.push(hosts) })
      await actors.open('a', { state: { n: 0 }, methods: { noop() {} } }).host()
      await compute.work({ tasks: { noop() {} } })
      return asked
    },
  ],
  'tell-retries': [
    { runs: 1, deadLetters: 0 },
    { runs: 0, deadLetters: 1 },
    async (althing) => {
      let [wakes, runs] = [0, 0]
      const actors = althing.actors.open('a', {
        state: { n: 0 },
        wake() {
          if (++wakes <= 10) throw retryAfter(10, 'the database is down')
        },
        methods: {
          run() {
            runs++
            throw retryAfter(10, 'busy')
          },
        },
      })
      await actors.host()
      await actors.tell('1', 'run', undefined)
      await settle(althing, 20_000)
      return { runs, deadLetters: (await actors.deadLetters()).length }
    },
  ],
  'actor-stop': [
    'done',
    'waiting',
    async (althing) => {
      const actors = althing.actors.open('a', { state: { n: 0 }, methods: { hang } })
      await actors.host()
      await actors.tell('1', 'hang', undefined)
      await settle(althing)
      return await within(althing, 8_000, althing.drain())
    },
  ],
  'stream-drain': [
    'waiting',
    'done',
    async (althing) => {
      const { streams, topics } = althing
      const job = await streams.run('job', (flow) => flow.from(topics.topic('in')).to(topics.topic('out')))
      await althing.drain()
      return await within(althing, 1_000, job.done)
    },
  ],
  'stale-reads': [
    'unavailable',
    'done',
    async ({ config, raw }) => {
      await config.set('shop', { open: true }, { author: 'ada' })
      const range = raw.range.bind(raw)
      using _ = vi
        .spyOn(raw, 'range')
        .mockImplementation((request, call) =>
          call?.consistency === 'serializable'
            ? range(request, call)
            : Promise.reject(refusal('unavailable', 'no quorum')),
        )
      return await outcomeOf(config.get('shop'))
    },
  ],
  'lossy-values': [
    Array(6).fill('invalid-argument'),
    Array(6).fill('done'),
    async ({ queues, bus, topics, workflows, compute }) => {
      using _ = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      const data = { amount: Number.NaN }
      const events = topics.events('e', { types: { paid: {} }, partitions: 1 })
      const calls = [
        queues.open('q').add(data),
        bus.publish('b', data),
        topics.topic('t').publish(data),
        events.append('a', [{ type: 'paid', data }], { expectedVersion: 0 }),
        workflows.saga('w').start(data),
        compute.submit('f', data),
      ]
      return await Promise.all(calls.map(outcomeOf))
    },
  ],
  'window-slices': [
    [1, 1],
    [10, 10],
    async (althing) => {
      const times = althing.topics.topic<number>('times', { partitions: 1 })
      await times.publish(100_000, { key: 'a' })
      const own = { initial: () => 0, add: (n: number) => n + 1, merge: (a: number, b: number) => a + b }
      const counts = []
      for (const [name, aggregate] of Object.entries({ builtin: aggregates.count(), own })) {
        await althing.streams.run(name, (flow) =>
          flow
            .from(times, { time: (at) => at, maxDelay: '1m' })
            .keyBy()
            .window('w', { size: '10s', every: '1s' }, aggregate),
        )
        await settle(althing)
        counts.push((await althing.streams.state<unknown[]>(name, 'w', 'a'))?.length)
      }
      return counts
    },
  ],
}

describe.each(Object.entries(programs))('%s', (name, [old, current, run]) => {
  test.each([
    ['0.1', 'isReverted' in differences[name as keyof typeof differences] ? current : old],
    ['0.2', old],
    [undefined, current],
  ] as const)('with the setting %s', (setting, expected) =>
    simulated(async (althing) => expect(await run(under(setting, althing))).toEqual(expected)),
  )
})

test.each([
  { first: '0.2', second: undefined, isMarked: true, state: 'completed' },
  { first: undefined, second: '0.2', isMarked: true, state: 'running' },
  { first: undefined, second: '0.2', isMarked: false, state: 'completed' },
  { first: undefined, second: undefined, isMarked: false, state: 'running' },
] as const)('a workflow ends under the rules it began with: %o', ({ first, second, isMarked, state }) =>
  simulated(async (althing) => {
    const deploy = ({ workflows }: Althing) =>
      workflows.saga('order', async (saga) => {
        await saga.waitFor('go')
        await saga.step('notify', () => circular).catch(() => {})
      })
    const starter = under(first, althing)
    await deploy(starter).start(null, { id: '7' })
    await settle(althing)
    await starter.workflows.drain()
    // Releases 0.2 and 0.3 leave this field out.
    if (!isMarked)
      await althing.store.update(recordKey, (record) => ({ ...(record as object), release: undefined }))
    const order = deploy(under(second, althing))
    await order.signal('7', 'go')
    await settle(althing)
    expect((await order.status('7')).state).toBe(state)
  }),
)

test('a step that a cancellation overtook is stored so that a worker of 0.2 does not compensate it', () =>
  simulated(async (althing) => {
    const effects: string[] = []
    const order = althing.workflows.saga('order', async (saga) => {
      await saga.step('reserve', () => settle(althing, 4_000), { compensate: () => settle(althing, 4_000) })
      await saga.step('charge', () => effects.push('charge'), { compensate: () => effects.push('refund') })
    })
    await order.start(null, { id: '7' })
    await settle(althing)
    await order.cancel('7')
    await settle(althing)
    const charge = (await althing.store.get<RunRecord>(recordKey))?.value.steps[1]
    expect([charge?.attempts, charge?.undo]).toEqual([1, undefined])
    await expect(order.result('7')).rejects.toMatchObject({ code: 'failed' })
    expect([effects, (await order.status('7')).unresolved]).toEqual([[], undefined])
  }))
