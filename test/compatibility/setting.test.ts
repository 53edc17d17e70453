// One program for each difference, run in the simulator with and without `compatibility: '0.1'`.
import { readFileSync } from 'node:fs'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { simulated } from '../../src/blocks/streams/job-fixture.test-support.ts'
import { Queue, Worker } from '../../src/compat/bullmq/index.ts'
import { type Difference, differences } from '../../src/core/contracts/differences.ts'
import { replaceFile } from '../../src/core/contracts/replace-file.ts'
import { pause } from '../../src/core/contracts/waiting.ts'
import { Althing, open, textCodec } from '../../src/index.ts'
import { aggregates } from 'althing/streams'

const asOld = ({ raw, world }: Althing) => new Althing(raw, world, { compatibility: '0.1' })
const settle = ({ world }: Althing) => pause(world, 3_000)
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    () => 'threw',
  )

function reserving({ transactions }: Althing, reserved: Set<string>, failure = new Error('declined')) {
  return transactions.saga('order', async (saga) => {
    await saga.step('reserve', ({ key }) => void reserved.add(key), {
      compensate: (_, { key }) => reserved.delete(key),
    })
    await saga.waitFor('decision')
    throw failure
  })
}

type Program = readonly [old: unknown, current: unknown, run: (althing: Althing) => Promise<unknown>]

const programs: Partial<Record<Difference, Program>> = {
  'compensation-key': [
    0,
    1,
    async (althing) => {
      const reserved = new Set<string>()
      const order = reserving(althing, reserved)
      await order.signalWithStart('7', 'decision', null)
      await expect(order.result('7')).rejects.toThrow('declined')
      return reserved.size
    },
  ],
  'saga-errors': [
    'aborted',
    'running',
    async (althing) => {
      const order = reserving(althing, new Set(), new RangeError('over the limit'))
      await order.signalWithStart('7', 'decision', null)
      await settle(althing)
      return (await order.status('7')).state
    },
  ],
  'saga-replay': [
    'completed',
    'running',
    async (althing) => {
      const deploy = ({ transactions }: Althing, step: string) =>
        transactions.saga('order', async (saga) => {
          await saga.step(step, () => 1)
          await saga.waitFor('go')
        })
      await deploy(althing, 'first').start(null, { id: '7' })
      await settle(althing)
      await althing.transactions.drain()
      const order = deploy(new Althing(althing.raw, althing.world), 'renamed')
      await order.signal('7', 'go')
      await settle(althing)
      return (await order.status('7')).state
    },
  ],
  'repeated-signal': [
    [true, false, false, true, 1],
    [true, true, true, true, 1],
    async (althing) => {
      const order = althing.transactions.saga('order', async (saga) => {
        await saga.waitFor('late', { timeout: 10 }).catch(() => {})
        await saga.waitFor('go')
        return await saga.waitFor('paid')
      })
      await order.start(null, { id: '7' })
      await settle(althing)
      const sent = []
      for (const [i, name] of ['paid', 'paid', 'late', 'go'].entries())
        sent.push(await order.signal('7', name, i + 1))
      return [...sent, await order.result('7')]
    },
  ],
  'large-integers': [
    [1.7e18],
    [17n * 10n ** 17n],
    async ({ topics }) => {
      await topics.topic('times', { codec: textCodec }).publish('1700000000000000000')
      const read = []
      for await (const { data } of topics.topic('times').read({ until: 'end' })) read.push(data)
      return read
    },
  ],
  'transaction-keys': [
    ['k\xe9'],
    ['k\xc3\xa9'],
    async ({ locks, raw }) => {
      await locks.with('a', (lock) =>
        lock.txn({ then: [{ op: 'put', key: 'k\xe9', value: Uint8Array.of(1) }] }),
      )
      return (await raw.range({ key: 'k', end: 'l' })).kvs.map(({ key }) => key)
    },
  ],
  'invalid-bytes': [
    'done',
    'threw',
    async ({ compute, world }) => {
      await replaceFile(world.disk, 'access.log', Buffer.from('404 /café\n', 'latin1'))
      const codes = {
        map: (line: string, emit: (key: string, count: number) => void) => emit(line.slice(0, 3), 1),
      }
      await compute.work({ tasks: { codes } })
      return await outcomeOf(compute.mapReduce('codes', { input: { files: ['access.log'] } }))
    },
  ],
  'max-ahead': [
    1,
    2,
    async (althing) => {
      const times = althing.topics.topic<number>('times', { partitions: 1 })
      await althing.streams.run('job', (flow) =>
        flow
          .from(times, { time: (at) => at })
          .keyBy()
          .window('w', { size: '1s' }, aggregates.count()),
      )
      const nowMs = Math.floor(althing.world.clock.wallMs())
      for (const aheadMs of [60_000, ...Array<number>(20).fill(120_000)]) {
        await times.publish(nowMs + aheadMs, { key: 'a' })
        await pause(althing.world, 200)
      }
      return (await althing.streams.state<unknown[]>('job', 'w', 'a'))?.length
    },
  ],
  'bullmq-ids': [
    expect.stringMatching(/^[\da-f-]{36}$/),
    '1',
    async (connection) => (await new Queue('q', { connection }).add('a', {})).id,
  ],
  'bullmq-order': [
    'aabc',
    'abca',
    async (connection) => {
      await new Queue('q', { connection }).addBulk(
        ['a', 'b', 'c'].map((name) => ({ name, data: {}, opts: { attempts: 2 } })),
      )
      let ran = ''
      await using _ = new Worker(
        'q',
        async ({ name }) => {
          ran += name
          if (ran === 'a') throw new Error('once')
        },
        { connection },
      )
      await settle(connection)
      return ran
    },
  ],
  'bullmq-fetch': [
    'late',
    undefined,
    async (connection) => {
      await new Queue('q', { connection }).add('late', {}, { delay: 20_000 })
      return (await new Worker('q', null, { connection }).getNextJob('token'))?.name
    },
  ],
  'bullmq-log': [
    'done',
    'threw',
    async (connection) => {
      const job = await new Queue('q', { connection }).add('a', {})
      await job.remove()
      return await outcomeOf(job.log('gone'))
    },
  ],
  'bullmq-schedulers': [
    { runs: 4, delayed: 0, left: 1 },
    { runs: 1, delayed: 1, left: 1 },
    async (connection) => {
      const queue = new Queue('q', { connection })
      await queue.upsertJobScheduler('yearly', { pattern: '0 8 1 7 *' })
      await queue.upsertJobScheduler('tick', { every: 1_000 })
      let runs = 0
      connection.queues.open('q').process(() => runs++)
      await settle(connection)
      expect(await queue.removeJobScheduler('tick')).toBe(true)
      await settle(connection)
      return { runs, delayed: await queue.getDelayedCount(), left: await queue.getJobSchedulersCount() }
    },
  ],
}

describe.each(Object.entries(programs))('%s', (_, [old, current, run]) => {
  test('follows 0.1 with the setting', () =>
    simulated(async (althing) => expect(await run(asOld(althing))).toEqual(old)))
  test('follows 0.2 without it', () =>
    simulated(async (althing) => expect(await run(althing)).toEqual(current)))
})

test.each(['0.1', 'the setting', '0.2'])('a saga begun under %s ends under its own rules', (origin) =>
  simulated(async (althing, another) => {
    const [first, second] =
      origin === 'the setting'
        ? [asOld(althing), another()]
        : [althing, origin === '0.2' ? asOld(althing) : another()]
    const reserved = new Set<string>()
    await reserving(first, reserved).start(null, { id: '7' })
    await settle(althing)
    await first.transactions.drain()
    // The one field by which a worker of 0.2 marks the record.
    if (origin === '0.1')
      await althing.store.update('/althing/transactions/open/order/7', (record) => ({
        ...(record as object),
        checkedFrom: undefined,
      }))
    const order = reserving(second, reserved)
    await order.signal('7', 'decision')
    await expect(order.result('7')).rejects.toThrow('declined')
    expect(reserved.size).toBe(origin === '0.2' ? 1 : 0)
  }),
)

test('with the setting, a replayed chain keeps its order whatever its ids', () =>
  simulated(async (althing) => {
    const queue = asOld(althing).queues.open('steps', { attempts: 1 })
    for (const [id, ...after] of [['c/'], ['b/', 'c/'], ['a/', 'b/']]) await queue.add(1, { id, after })
    const seen: string[] = []
    queue.process(
      ({ id }) => {
        if (seen.push(id) === 1) throw new Error('once')
      },
      { concurrency: 5 },
    )
    await settle(althing)
    await queue.replay()
    await queue.drained()
    expect(seen).toEqual(['c/', 'c/', 'b/', 'a/'])
  }))

afterEach(() => vi.unstubAllEnvs())

test('the variable is the default of the option, and other values are refused', async () => {
  vi.stubEnv('ALTHING_COMPATIBILITY', '0.1')
  for (const compatibility of [undefined, '0.2'] as const) {
    await using connection = await open('memory:', { compatibility })
    await using queue = new Queue('q', { connection })
    expect((await queue.add('a', {})).id === '1').toBe(compatibility === '0.2')
  }
  await expect(open('memory:', { compatibility: 0.1 as never })).rejects.toThrow(
    /compatibility.*'0.1', '0.2', '0.3', '0.4', '0.5'/,
  )
  vi.stubEnv('ALTHING_COMPATIBILITY', 'old')
  await expect(open('memory:')).rejects.toThrow(/ALTHING_COMPATIBILITY.*old/)
})

test('the manual lists every difference', () => {
  const page = readFileSync('docs/reference/compatibility.md', 'utf8')
  const rows = Object.values(differences).map(({ before, after }) => `| ${before} | ${after} |`)
  expect(rows.filter((row) => !page.includes(row))).toEqual([])
})

test("'0.7' has at most twelve rows", () => {
  expect(Object.values(differences).filter(({ since }) => since === '0.7').length).toBeLessThanOrEqual(12)
})
