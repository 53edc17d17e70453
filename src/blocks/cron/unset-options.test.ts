import { expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { aborted, eventually, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { CronService } from './cron.ts'
import type { CronRun } from './cron-types.ts'

const nightly = { name: 'nightly', schedule: '0 3 1 1 *' }
const untilStopped = async ({ signal }: CronRun) => Promise.reject(await aborted(signal))

test('a run is finished by another instance, however many deploys cut it off', () =>
  simulate(async (app) => {
    const attempts: number[] = []
    const run = (each: CronRun) => (attempts.push(each.attempt) < 8 ? untilStopped(each) : 'done')
    for (let deploy = 1; deploy <= 8; deploy++) {
      const cron = new CronService(app)
      await cron.schedule({ ...nightly, run })
      if (deploy === 1) await cron.runNow('nightly')
      await eventually(app.world, () => expect(attempts).toHaveLength(deploy))
      await cron.close()
    }
    expect((await new CronService(app).history('nightly'))[0]).toMatchObject({
      outcome: 'succeeded',
      attempt: 8,
    })
  }))

test.each([{ attempts: 1 }, { delivery: 'at-most-once' }] as const)(
  'with %o a deploy repeats no run',
  (options) =>
    simulate(async (app) => {
      const cron = new CronService(app)
      await cron.schedule({ ...nightly, ...options, run: untilStopped })
      await cron.runNow('nightly')
      await sleep(app.world, 500)
      await cron.close()
      expect(await new CronService(app).list()).toMatchObject([{ waiting: [], running: [] }])
    }),
)

test('a killed run is repeated, and after five crashes it waits for a replay', () =>
  simulate(async (app, bed) => {
    let crashes = 0
    let isFixed = false
    const start = (): void => {
      const instance = bed.spawn(`instance${crashes}`, async (own) => {
        const run = async (): Promise<void> => {
          if (isFixed) return
          app.world.timers.after(1, () => {
            instance.crash()
            crashes++
            start()
          })
          await new Promise(() => {})
        }
        await new CronService(own).schedule({ ...nightly, ttl: '1s', run })
      })
    }
    start()
    await sleep(app.world, 500)
    const cron = new CronService(app)
    const id = await cron.runNow('nightly')
    await sleep(app.world, 20_000)
    expect([crashes, await cron.list()]).toMatchObject([5, [{ waiting: [], running: [] }]])
    isFixed = true
    await cron.replay('nightly', id)
    await eventually(app.world, async () =>
      expect((await cron.history('nightly'))[0]?.outcome).toBe('succeeded'),
    )
  }))

test('the repeat of an old run does not stand in for the newest missed one', () =>
  simulate(async (app) => {
    const options = { name: 'often', every: '10s', startWithin: '100ms' }
    const first = new CronService(app)
    await first.schedule({ ...options, run: untilStopped })
    await eventually(app.world, async () => expect((await first.list())[0]?.running).toHaveLength(1))
    await first.close()
    await sleep(app.world, 25_000)
    const kinds: string[] = []
    await new CronService(app).schedule({ ...options, run: ({ kind }) => kinds.push(kind) })
    await sleep(app.world, 1_000)
    expect(kinds).toEqual(['scheduled', 'missed'])
  }))

test('an instance that omits an option does not switch it off for as long as another sets it', () =>
  simulate(async (app) => {
    const [stating, omitting] = [new CronService(app), new CronService(app)]
    const stated = { timeZone: 'Europe/Berlin', delivery: 'at-most-once', overlap: 'queue' } as const
    const definition = async () => (await omitting.list())[0]?.definition
    await stating.schedule({ ...nightly, ...stated, run() {} })
    await omitting.schedule({ ...nightly, timeout: '1h', run() {} })
    for (let seconds = 0; seconds < 30; seconds++) {
      expect(await definition()).toMatchObject({ ...stated, timeoutMs: 3_600_000 })
      await sleep(app.world, 1_000)
    }
    await stating.close()
    await sleep(app.world, 15_000)
    expect(await definition()).toMatchObject({ timeZone: 'UTC', delivery: 'at-least-once', overlap: 'skip' })
  }))

const stated = '{"schedule":"0 3 1 1 *","overlap":"queue"}'
const definition =
  '{"schedule":"0 3 1 1 *","timeZone":"UTC","missed":"run-once","missedMax":100,"startWithinMs":60000,"overlap":"queue",' +
  '"runsMax":10,"delivery":"at-least-once","attemptsMax":5,"ttlMs":30000,"historyMax":50}'

test.each([
  [
    'declared/other',
    `{"program":"other","sinceMs":1,"definitions":[{"name":"nightly","times":"0 3 1 1 *","hash":1,"stated":${stated}}]}`,
  ],
  [
    'schedules/nightly',
    `{"definition":${definition},"registered":{"id":"other","stated":${stated}},"decidedUntilMs":1,"waiting":[],"running":[],"records":0}`,
  ],
])('the stored options of a running instance apply: %s', (key, json) =>
  simulate(async (app) => {
    const clock = `{"instance":"other","wallMs":${app.world.clock.wallMs()},"greets":true}`
    const then = Object.entries({ [key]: json, 'clocks/other': clock }).map(
      ([name, text]) => ({ op: 'put', key: `/althing/cron/${name}`, value: bytesFromText(text) }) as const,
    )
    await app.store.txn({ then })
    const cron = new CronService(app)
    await cron.schedule({ ...nightly, run() {} })
    expect((await cron.list())[0]?.definition.overlap).toBe('queue')
  }),
)
