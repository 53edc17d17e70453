import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import {
  type App,
  failureOf,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import type { JobCommand } from '../../../core/contracts/job-store.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import { openJobs } from '../adapters/open-jobs.ts'
import { encodeRecord, jobBody } from '../job-record.ts'
import { QueueService } from '../queue-service.ts'
import type { QueueSettingsOptions } from '../queue-settings.ts'

const at = (path: string) => `/althing/queues/q/${path}`
const put = (path: string, header: object, body: string): Operation => ({
  op: 'put',
  key: at(path),
  value: encodeRecord({ atMs: 1, ...header }, body),
})
const job = (id: string, header: object = {}) => put(`jobs/${id}`, header, JSON.stringify(id))
const stored = (id: string, header: object = {}) => ({
  id,
  body: jobBody({ atMs: 1, ...header }, JSON.stringify(id)),
})
const sealed = [putJson(at('upgrade'), 1), putJson(at('upgraded'), true)]

async function keysOf(store: Store, ...kinds: string[]): Promise<string[]> {
  const replies = await Promise.all(kinds.map((kind) => store.range(prefixRange(at(kind)))))
  return replies.flatMap(({ kvs }) => kvs.map(({ key }) => key.slice(at('').length)))
}

/** Each write gets a revision of its own. The commands bypass the migration. */
async function given({ store, world }: App, writes: Operation[], ...commands: JobCommand[]): Promise<void> {
  const jobs = openJobs(store, world)
  for (const command of commands) await jobs.run([{ commands: [command] }])
  await jobs.close()
  for (const write of writes) await store.txn({ then: [write] })
}

/** Runs the queue until it is empty, and checks that nothing is left of the old layout. */
async function runs(app: App, settings: QueueSettingsOptions = {}): Promise<string[]> {
  const queue = new QueueService(app).open<string>('q', settings)
  const ran: string[] = []
  queue.process(({ data, attempt }) => ran.push(`${data} ${attempt}`), { prefetch: 0 })
  await queue.resume()
  await queue.drained()
  await queue.close()
  const kinds = [
    'jobs/',
    'tries/',
    'active/',
    'done/',
    'dead/',
    'upgrade/',
    'upgrade-',
    'paused',
    'interop',
    'members/',
  ]
  expect(await keysOf(app.store, ...kinds)).toEqual([])
  return ran
}

describe('a queue that 0.1 stored', () => {
  test("opens whole at an operator's first call", () =>
    simulate(async (app) => {
      const last = { reason: 'failed', message: 'down' }
      await given(app, [
        putJson(at('paused'), ''),
        put('done/sent', { status: 'completed', uniqueUntilMs: 2 ** 50 }, '42'),
        put('dead/broken', { ...last, attempts: 3 }, stored('broken').body),
        job('z'),
        job('retried'),
        put('tries/retried', { attempts: 1, notBeforeMs: 1, last }, ''),
        job('child', { after: ['sent', 'z'] }),
        job('a'),
      ])
      const queues = new QueueService(app)
      expect(await queues.overview.list()).toMatchObject([
        { waiting: 3, retrying: 1, dead: 1, isPaused: true },
      ])
      const queue = queues.open('q')
      expect(await queue.result('sent')).toBe(42)
      expect((await queue.add(0, { id: 'sent' })).isNew).toBe(false)
      expect(await queue.deadLetters()).toMatchObject([{ id: 'broken', attempts: 3, failure: last }])
      await queue.add('new')
      const ran = await runs(app)
      expect(ran.filter((each) => each !== 'child 1')).toEqual(['z 1', 'retried 2', 'a 1', 'new 1'])
      expect(ran.indexOf('child 1')).toBeGreaterThan(0)
    }))

  test.each([
    { attempts: 2, header: {}, expected: ['held 2'] },
    { attempts: 1, header: {}, expected: [] },
    { attempts: 1, header: { lossesMax: 1 }, expected: ['held 1'] },
  ])(
    'counts the attempt of a lost worker, with $attempts attempts and $header',
    ({ attempts, header, expected }) =>
      simulate(async (app) => {
        await given(app, [job('held', header), putJson(at('active/w/held'), { attempt: 1 })])
        expect(await runs(app, { attempts })).toEqual(expected)
        expect(await new QueueService(app).open('q').deadLetters()).toMatchObject(
          expected.length > 0 ? [] : [{ attempts: 1, failure: { reason: 'worker-lost' } }],
        )
      }),
  )

  test('is left alone while a worker of 0.1 runs', () =>
    simulate(async (app) => {
      const { lease } = await app.store.grantLease({ ttlMs: 600_000 })
      await given(app, [putJson(at('workers/w'), { program: 'old' }, lease), job('a')])
      const store = overriding(app.store, { extendLease: undefined })
      const queue = new QueueService({ ...app, store }).open('q')
      expect(await failureOf(queue.add('b'))).toMatchObject({ code: 'incompatible-peer', outcome: 'none' })
      expect(await keysOf(app.store, '')).toEqual(['jobs/a', 'workers/w'])
      await app.store.revokeLease(lease)
      await queue.add('b')
      expect(await runs(app)).toEqual(['a 1', 'b 1'])
    }))

  test('keeps every job and their order, however often the move is killed', () =>
    simulate(async (app, bed) => {
      const ids = Array.from({ length: effort(100, 1_000) }, (_, i) => `job-${2_000 - i}`)
      await given(app, [putJson(at('paused'), ''), ...ids.map((id) => job(id))])
      const progress = new Set<number>()
      for (let lifeMs = 5; !progress.has(ids.length); lifeMs += 5) {
        const movers = ['a', 'b'].map((name) =>
          bed.spawn(
            `${name}-${lifeMs}`,
            (mover) => new QueueService(mover).open('q').process(() => {}).closed,
          ),
        )
        await sleep(app.world, lifeMs)
        for (const mover of movers) mover.crash()
        progress.add((await keysOf(app.store, 'job/')).length)
      }
      expect(progress.size).toBeGreaterThan(2)
      await sleep(app.world, 120_000)
      expect(await runs(app)).toEqual(ids.map((id) => `${id} 1`))
    }))
})

describe('a queue that 0.7 left', () => {
  test('shared with 0.1 keeps its pause, its jobs and their order', () =>
    simulate(async (app) => {
      const sample = new URL('../../../../test/compatibility/testdata/shared-queue.json', import.meta.url)
      const records = Object.entries(JSON.parse(readFileSync(sample, 'utf8')) as Record<string, string>)
      await given(
        app,
        records.map(([key, text]) => ({ op: 'put', key, value: Buffer.from(text) })),
      )
      expect(await new QueueService(app).overview.list()).toMatchObject([{ isPaused: true, workers: 0 }])
      expect(await runs(app, { perKey: { concurrency: 1 } })).toEqual(['lent 2', 'shared 1', 'unmoved 1'])
    }))

  test('takes over the ends, the cancellations and the resume of 0.1, and frees a job that was never lent', () =>
    simulate(async (app) => {
      const standIn = { ...stored('ended'), state: 'delayed', atMs: 250_000_000_000_000 } as const
      await given(
        app,
        [
          ...sealed,
          putJson(at('members/~0.1.0'), { program: '' }),
          putJson(at('upgrade-paused'), true),
          putJson(at('upgrade/ended'), true),
          put('done/ended', { status: 'completed' }, '42'),
          put('done/cancelled', { status: 'cancelled' }, ''),
          put('done/expired', { status: 'completed', isMoved: true }, ''),
        ],
        { queue: 'q', type: 'add', jobs: [stored('unlent'), standIn, stored('cancelled')] },
        { queue: 'q', type: 'claim', worker: '~0.1.0', most: 1 },
        { queue: 'q', type: 'configure', isPaused: true },
      )
      const queues = new QueueService(app)
      expect(await queues.overview.list()).toMatchObject([{ isPaused: false, waiting: 1, active: 0 }])
      expect(await queues.open('q').result('ended')).toBe(42)
      expect(await failureOf(queues.open('q').result('cancelled'))).toMatchObject({ code: 'aborted' })
      expect(await runs(app, { attempts: 1 })).toEqual(['unlent 1'])
    }))

  test.each([
    ['half moved', 1],
    ['half moved back', 'returning'],
  ])('%s keeps its jobs and their order', (_, seal) =>
    simulate(async (app) => {
      await given(app, [putJson(at('upgrade'), seal), job('z', { isMoved: true }), job('y'), job('x')], {
        queue: 'q',
        type: 'add',
        jobs: [stored('z')],
      })
      await new QueueService(app).open('q').add('w')
      expect(await runs(app)).toEqual(['z 1', 'y 1', 'x 1', 'w 1'])
    }),
  )

  test('stays resumed although its pause was stored twice', () =>
    simulate(async (app) => {
      await given(app, [
        ...sealed,
        putJson(at('paused'), true),
        putJson(at('upgrade-paused'), true),
        job('a'),
      ])
      expect(await new QueueService(app).overview.list()).toMatchObject([{ isPaused: false, waiting: 1 }])
    }))
})

test('jobs under jobs/ and in the inbox enter a running queue in commit order', () =>
  simulate(async (app) => {
    const queue = new QueueService(app).open<string>('q')
    await queue.add('first')
    await app.store.txn({ then: [job('z')] })
    await app.store.txn(await queue.writes('y'))
    await app.store.txn({ then: [job('x')] })
    await queue.add('last')
    const ran: string[] = []
    queue.process(({ data }) => ran.push(data))
    await sleep(app.world, 1_000)
    await app.store.txn({ then: [job('late')] })
    await sleep(app.world, 500)
    expect(ran).toEqual(['first', 'z', 'y', 'x', 'last', 'late'])
  }))
