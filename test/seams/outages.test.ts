import { expect, test } from 'vitest'
import { Althing, open } from '../../src/blocks/althing.ts'
import { eventually, overriding, simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { AlthingError } from '../../src/core/contracts/errors.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import { effort } from '../levels/level.ts'

/** Starts work that ends during the outage, and work that outlasts it. Returns what ran twice or was told to stop. */
function disturbed(maxOutage: number | undefined, outageMs: number, afterMs: number): Promise<string[]> {
  return simulate(async ({ store, world }, bed) => {
    const althing = new Althing(store, world, { maxOutage })
    const [started, ended, hit] = [new Set<string>(), new Set<string>(), new Set<string>()]
    const lengths = [afterMs + 1_000, afterMs + outageMs + 5_000]
    const work = async (kind: string, ms: number, signal: AbortSignal): Promise<void> => {
      if (started.has(kind + ms)) hit.add(kind)
      started.add(kind + ms)
      await sleep(world, ms)
      if (signal.aborted) hit.add(kind)
      else ended.add(kind + ms)
    }
    const queue = althing.queues.open<number>('jobs')
    queue.process((job) => work('job', job.data, job.signal), { concurrency: 4 })
    const actors = althing.actors.open('actors', {
      state: {},
      timeout: '10m',
      methods: { work: (self, ms: number) => work('method', ms, self.signal) },
    })
    await actors.host()
    const flow = althing.workflows.open('flow', (saga) =>
      Promise.all(
        lengths.map(async (ms) => {
          await saga.step(`step ${ms}`, ({ signal }) => work('step', ms, signal), { timeout: '10m' })
          await saga.waitFor('nothing', { timeout: 10 }).catch(() => {})
        }),
      ),
    )
    const { id } = await flow.start(null)
    for (const ms of lengths) await Promise.all([queue.add(ms), actors.tell(`${ms}`, 'work', ms)])
    await sleep(world, afterMs)
    const heal = bed.isolate('node')
    await sleep(world, outageMs)
    heal()
    await sleep(world, 20_000)
    await flow.result(id)
    await eventually(world, () => expect(ended.size).toBe(6))
    return [...hit].sort()
  })
}

test.each([
  [5_000, 4_900],
  [20_000, 1_000],
  [20_000, 14_800],
  [120_000, 81_000],
])('with maxOutage, an outage of %i ms repeats no work (after %i ms)', async (ms, afterMs) => {
  expect(await disturbed(ms, ms, afterMs)).toEqual([])
})

test('by default, work outlasts 30 seconds, unless maxOutage is 0', async () => {
  expect(await disturbed(undefined, 30_000, 21_000)).toEqual([])
  expect(await disturbed(0, 20_000, 1_000)).toEqual(['job', 'method', 'step'])
})

// The outage begins at each phase of the renewals.
test.each(effort([3_950], [1_000, 1_950, 2_050, 3_000, 3_950, 4_050, 21_000]))(
  'leases outlast maxOutage at each phase of their renewal (after %i ms)',
  async (afterMs) => {
    expect(await disturbed(undefined, 30_000, afterMs)).toEqual([])
    expect(await disturbed(5_000, 5_000, afterMs)).toEqual([])
  },
)

test('the job of a crashed process moves within maxOutage and ten seconds', () =>
  simulate(async (app, bed) => {
    let runs = 0
    const start = async ({ store, world }: typeof app) => {
      const queue = new Althing(store, world, { maxOutage: '20s' }).queues.open('jobs', {
        backoff: { first: 1 },
      })
      queue.process(() => new Promise(() => runs++))
      await queue.add(1, { id: 'one' })
    }
    const first = bed.spawn('first', start)
    await eventually(app.world, () => expect(runs).toBe(1))
    await start(app)
    first.crash()
    await sleep(app.world, 31_000)
    expect(runs).toBe(2)
  }))

test('a commit whose reply is lost does not interrupt a parallel step', () =>
  simulate(async ({ store, world }) => {
    let [losses, runs] = [0, 0]
    const txn: Store['txn'] = async (request) => {
      const reply = await store.txn(request)
      if (request.then?.[0]?.key.includes('/open/') && losses-- > 0)
        throw new AlthingError('timeout', 'lost', { outcome: 'unknown' })
      return reply
    }
    const { workflows } = new Althing(overriding(store, { txn }), world, { maxOutage: '20s' })
    await workflows
      .open('flow', (saga) =>
        Promise.all([
          saga.step('slow', () => sleep(world, 5_000).then(() => runs++)),
          saga.step('quick', () => sleep(world, 500).then(() => (losses = 1))),
        ]),
      )
      .run(null)
    expect([runs, losses < 1]).toEqual([1, true])
  }))

test('maxOutage is checked, and costs a store in this process nothing', async () => {
  for (const maxOutage of ['long', 30, '2h'])
    await expect(open('memory:', { maxOutage })).rejects.toThrow('maxOutage')
  await using althing = await open('memory:', { maxOutage: '30s' })
  expect(althing.world.maxOutageMs).toBeUndefined()
})
