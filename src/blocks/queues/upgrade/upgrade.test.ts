import { describe, expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import { eventually, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { fenceCompare } from '../../../core/contracts/fenced-txn.ts'
import type { Operation, Store } from '../../../core/contracts/store.ts'
import { bodyOf, encodeRecord, jsonIn } from '../job-record.ts'
import { QueueService } from '../queue-service.ts'

const at = (path: string) => `/althing/queues/q/${path}`
const record = (path: string, header: object = {}, data: unknown = path): Operation => ({
  op: 'put',
  key: at(path),
  value: encodeRecord({ atMs: 1, ...header }, JSON.stringify(data)),
})
const keysOf = async (store: Store, kind: string) =>
  (await store.range(prefixRange(at(`${kind}/`)))).kvs.map(({ key }) => key.slice(at('').length))

/** An old worker with the dispatcher's role, at work on the job `held`. */
async function oldWorker(store: Store, settings: object) {
  const { lease } = await store.grantLease({ ttlMs: 600_000 })
  const { revision: token } = await store.txn({
    then: [
      { op: 'put', key: at('dispatcher'), value: new Uint8Array(), lease },
      putJson(at('workers/w'), { settings }, lease),
      record('jobs/held', { key: 'k' }),
      putJson(at('active/w/held'), { attempt: 1 }),
    ],
  })
  const holds = async (path: string) =>
    (await store.txn({ compare: [fenceCompare({ key: at(path), token })] })).succeeded
  return { holds, die: () => store.revokeLease(lease) }
}

describe('a queue in the old layout', () => {
  test('stays with its old workers while new producers and operators use it', () =>
    simulate(async (app) => {
      const old = await oldWorker(app.store, {})
      const queues = new QueueService(app)
      const queue = queues.open('q')
      await queue.addMany(['a', 'b'].map((id) => ({ id, data: id })))
      expect((await queue.add('again', { id: 'held' })).isNew).toBe(false)
      expect(await queue.cancel('b')).toBe(true)
      await queue.pause()
      expect(await queues.overview.list()).toMatchObject([
        { waiting: 1, active: 1, workers: 1, isPaused: true },
      ])
      expect(await keysOf(app.store, 'jobs')).toEqual(['jobs/a', 'jobs/held'])
      const result = queue.result('a')
      await sleep(app.world, 1_000)
      await app.store.txn({ then: [deleteKey(at('jobs/a')), record('done/a', { status: 'completed' }, 42)] })
      expect(await result).toBe(42)
      expect(await old.holds('dispatcher')).toBe(true)
    }))

  test.each([
    { end: 'completes', limits: { perKey: { concurrency: 1 } }, before: ['free'], after: ['next', 'child'] },
    {
      end: 'dies',
      limits: { perKey: { concurrency: 1 } },
      before: ['free'],
      after: ['held', 'next', 'child'],
    },
    { end: 'completes', limits: { concurrency: 1 }, before: [], after: ['next', 'free', 'child'] },
  ])('leaves a job to its old worker until that $end, within $limits', ({ end, limits, before, after }) =>
    simulate(async (app) => {
      const old = await oldWorker(app.store, limits)
      await app.store.txn({
        then: [
          record('jobs/next', { key: 'k', priority: limits.concurrency }),
          record('jobs/free'),
          record('jobs/child', { after: ['held', 'free', 'next'] }),
        ],
      })
      const ran: string[] = []
      const queue = new QueueService(app).open('q', limits)
      queue.process(({ id }) => ran.push(id))
      await sleep(app.world, 15_000)
      expect([ran.splice(0), await old.holds('dispatcher'), await old.holds('active/w/held')]).toEqual([
        before,
        false,
        true,
      ])
      if (end === 'dies') await old.die()
      else await app.store.txn({ then: ['jobs/held', 'active/w/held'].map(at).map(deleteKey) })
      await queue.drained()
      expect([ran, await old.holds('active/w/held')]).toEqual([after, false])
    }),
  )

  test('serves old producers from new workers, and leaves nothing behind', () =>
    simulate(async (app) => {
      const { store, world } = app
      const queue = new QueueService(app).open('q', { results: { most: 0 } })
      queue.process(({ data }) => `did ${String(data)}`)
      await sleep(world, 1_000)
      await store.txn({ then: [record('jobs/late', { notBeforeMs: world.clock.wallMs() + 3_600_000 })] })
      await store.txn({ then: [record('jobs/a')] })
      await eventually(world, async () => expect(await keysOf(store, 'done')).toEqual(['done/a']))
      const { kvs } = await store.range({ key: at('done/a') })
      expect(kvs.map(({ value }) => jsonIn(bodyOf(value)))).toEqual(['did jobs/a'])
      await store.txn({ then: [deleteKey(at('jobs/late')), record('done/late', { status: 'cancelled' })] })
      await queue.drained()
      await sleep(world, 130_000)
      expect([await keysOf(store, 'jobs'), await keysOf(store, 'done')]).toEqual([[], []])
    }))

  test('keeps every job and their order, however often the move is killed', () =>
    simulate(async (app, bed) => {
      const ids = Array.from({ length: effort(100, 1_000) }, (_, i) => `job-${2_000 - i}`)
      await app.store.txn({ then: [putJson(at('paused'), '')] })
      for (const id of ids) await app.store.txn({ then: [record(`jobs/${id}`)] })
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
        progress.add((await keysOf(app.store, 'job')).length)
      }
      expect(progress.size).toBeGreaterThan(2)
      const ran: unknown[] = []
      const queue = new QueueService(app).open('q')
      queue.process(({ data }) => ran.push(data))
      await queue.resume()
      await queue.drained()
      expect(ran).toEqual(ids.map((id) => `jobs/${id}`))
    }))
})
