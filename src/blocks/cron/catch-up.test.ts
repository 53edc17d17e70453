import { expect, test } from 'vitest'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { CronService } from './cron.ts'
import type { ScheduleOptions } from './cron-types.ts'

const everyMs = 10_000

/** Registers a schedule, lets `down` occurrences pass without an instance, and starts one. They are numbered from 1. */
async function afterDowntime(app: App, down: number, options: Partial<ScheduleOptions>, runMs: number) {
  const now = () => app.world.clock.wallMs()
  await sleep(app.world, everyMs * 1.5 - (now() % everyMs))
  const zero = Math.floor(now() / everyMs)
  const work = { runMs, ran: [] as number[], running: 0, peak: 0 }
  const start = async () => {
    const cron = new CronService(app)
    await cron.schedule({
      name: 'payouts',
      every: everyMs,
      missed: 'run-all',
      maxHistory: 1_000,
      ...options,
      async run({ scheduledMs }) {
        work.ran.push(scheduledMs / everyMs - zero)
        work.peak = Math.max(work.peak, ++work.running)
        await sleep(app.world, work.runMs)
        work.running--
      },
    })
    return cron
  }
  await (await start()).close()
  await sleep(app.world, down * everyMs)
  const cron = await start()
  const outcomes = async () => new Set((await cron.history('payouts')).map(({ outcome }) => outcome))
  return { work, cron, outcomes, latest: () => Math.floor(now() / everyMs) - zero }
}

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i)

test.each([
  ['skip', 40, 1],
  ['queue', 40, 1],
  ['allow', 40, 10],
  ['skip', 4, 1],
] as const)(
  "'run-all' with overlap '%s' loses none of %i occurrences, nor those due meanwhile",
  (overlap, down, peak) =>
    simulate(async (app) => {
      const { work, outcomes, latest } = await afterDowntime(app, down, { overlap }, 6_000)
      await sleep(app.world, 2 * down * everyMs)
      expect(work.ran).toEqual(range(1, latest()))
      expect([work.peak, await outcomes()]).toEqual([peak, new Set(['succeeded'])])
    }),
)

test('only the newest `maxMissed` run, beside those of the last minute', () =>
  simulate(async (app) => {
    const { work, outcomes, latest } = await afterDowntime(app, 40, { maxMissed: 3 }, 100)
    await sleep(app.world, everyMs)
    expect(work.ran).toEqual(range(40 - 6 - 3 + 1, latest()))
    expect(await outcomes()).toEqual(new Set(['missed', 'succeeded']))
  }))

test('`overlap` applies again once the schedule has caught up', () =>
  simulate(async (app) => {
    const { work, cron, outcomes } = await afterDowntime(app, 10, {}, 100)
    await sleep(app.world, 2 * everyMs)
    work.runMs = 2.5 * everyMs
    await sleep(app.world, 6 * everyMs)
    expect(await outcomes()).toContain('skipped')
    expect(await cron.list()).toMatchObject([{ waiting: [] }])
  }))

test('runs that are too slow to catch up end the catch-up, and its backlog shrinks', () =>
  simulate(async (app) => {
    const { cron, outcomes } = await afterDowntime(app, 10, { maxMissed: 1 }, 10 * everyMs)
    await sleep(app.world, 300 * everyMs)
    expect(await outcomes()).toContain('skipped')
    expect((await cron.list())[0]?.waiting.length).toBeLessThan(197)
  }))

test.each(['run-once', 'skip'] as const)("'%s' does not catch up", (missed) =>
  simulate(async (app) => {
    const { work } = await afterDowntime(app, 40, { missed }, 100)
    await sleep(app.world, 2_000)
    expect(work.ran).toEqual([40 - 5])
  }),
)
