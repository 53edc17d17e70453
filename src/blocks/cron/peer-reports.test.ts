// Bugs that users reported of other schedulers.
import { expect, test } from 'vitest'
import { isoSeconds } from '../../core/base/format-time.ts'
import { settle, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { CronService } from './cron.ts'
import { cronTimes } from './cron-times.ts'
import type { CronSchedule } from './cron-types.ts'

test.each([
  ['cron-parser#263', '0 0 0 1-3,5-31 * ?', 'UTC', '2022-04-02', ['04-03T00:00', '04-05T00:00']],
  ['cron-parser#263', '0 8 ? * MON', 'UTC', '2022-04-02', ['04-04T08:00', '04-11T08:00']],
  ['cron-parser#259', '0 0 * * 7L', 'UTC', '2022-03-09', ['03-27T00:00', '04-24T00:00']],
  ['croner#253', '0 0 * * FriL', 'UTC', '2024-07-11', ['07-26T00:00', '08-30T00:00']],
  ['croner#102', '0 */1 * ? * *', 'UTC', '2022-05-29T23:59Z', ['05-30T00:00', '05-30T00:01']],
  ['croner#132', '0 0 0 * * *', 'America/Santiago', '2022-09-11', ['09-11T04:00', '09-12T03:00']],
  ['node-cron#216', '0 0 */3 * *', 'UTC', '2020-02-26', ['02-28T00:00', '03-01T00:00', '03-04T00:00']],
  ['cron-parser#410', '0 0 31 2 1-5', 'UTC', '2026-01-15', ['02-02T00:00', '02-03T00:00']],
  ['openhab-core#2001', '0 30 2 ? * SAT-SUN', 'UTC', '2020-12-24', ['12-26T02:30', '12-27T02:30']],
  ['NCrontab-Advanced#12', '45 10 31W * *', 'UTC', '2017-09-22', ['10-31T10:45', '12-29T10:45']],
  ['quartznet#228', '0 1/2 * 1/1 * ?', 'UTC', '2015-01-16T23:58Z', ['01-16T23:59', '01-17T00:01']],
  ['kelektiv/node-cron#293', '0 0 * July,march Monday', 'UTC', '2017-07-25', ['07-31T00:00', '03-05T00:00']],
])('%s: %s comes at its times', (_, schedule, zone, from, expected) => {
  const times = cronTimes(schedule, zone)
  let atMs = Date.parse(from)
  expect(expected.map(() => isoSeconds((atMs = times.next(atMs))).slice(5, 16))).toEqual(expected)
})

// cron-parser#422
test('a bare L as the weekday is refused at once', () => {
  for (const day of ['L', '1,L']) expect(() => cronTimes(`0 0 * * ${day}`, 'UTC')).toThrow('schedule is')
})

test('a step from a number runs in both comings of a repeated hour, like any other step', () => {
  const [fromMs, untilMs] = [Date.parse('2025-10-25T23:59Z'), Date.parse('2025-10-26T03:00Z')]
  expect(cronTimes('0/30 2 * * *', 'Europe/Berlin').between(fromMs, untilMs, 10)).toHaveLength(4)
})

// node-cron#365
test('a run can stop its own schedule', () =>
  simulate(async (app) => {
    const cron = new CronService(app)
    const job: CronSchedule = await cron.schedule({ name: 'a', every: '1s', run: () => void job.stop() })
    await sleep(app.world, 5_000)
    expect(await cron.history('a')).toMatchObject([{ outcome: 'succeeded' }])
  }))

// kelektiv/node-cron#868
test.each(['stop', 'drain', 'remove'] as const)(
  'after %s a name can be scheduled again, and runs once',
  (how) =>
    simulate(async (app) => {
      const cron = new CronService(app)
      const ran: string[] = []
      const job = await cron.schedule({ name: 'a', schedule: '@yearly', run: () => ran.push('old') })
      await settle(app.world)
      await { stop: () => job.stop(), drain: () => cron.drain(), remove: () => cron.remove('a') }[how]()
      await cron.schedule({ name: 'a', schedule: '@yearly', run: () => ran.push('new') })
      await cron.runNow('a')
      await settle(app.world)
      expect(ran).toEqual(['new'])
    }),
)

test('a pause holds back queued runs too, but not a manual one', () =>
  simulate(async (app) => {
    const cron = new CronService(app)
    const kinds: string[] = []
    await cron.schedule({
      name: 'a',
      every: '1s',
      overlap: 'queue',
      run: async ({ kind }) => {
        kinds.push(kind)
        await sleep(app.world, 5_000)
      },
    })
    await sleep(app.world, 4_000)
    await cron.pause('a')
    await cron.runNow('a')
    await sleep(app.world, 20_000)
    expect(kinds).toEqual(['scheduled', 'manual'])
    await cron.resume('a')
    await settle(app.world)
    expect(kinds).toEqual(['scheduled', 'manual', 'scheduled'])
  }))

test('the history shows a result that has a bigint', () =>
  simulate(async (app) => {
    const cron = new CronService(app)
    await cron.schedule({ name: 'a', schedule: '@yearly', run: () => ({ lastId: 7n }) })
    await cron.runNow('a')
    await sleep(app.world, 1_000)
    expect(await cron.history('a')).toMatchObject([{ result: '{"lastId":"7"}' }])
  }))
