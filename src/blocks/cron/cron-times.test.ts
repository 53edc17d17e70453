import { afterEach, describe, expect, test, vi } from 'vitest'
import { isoSeconds } from '../../core/base/format-time.ts'
import { cronTimes, intervalTimes } from './cron-times.ts'

const berlin = 'Europe/Berlin'

function ms(text: string): number {
  return Date.parse(text)
}

function texts(times: readonly number[]): string[] {
  return times.map(isoSeconds)
}

/** The next `count` occurrences after a moment. */
function following(schedule: string, timeZone: string, after: string, count: number): string[] {
  const times = cronTimes(schedule, timeZone)
  const found: number[] = []
  for (let at = times.next(ms(after)); found.length < count; at = times.next(at)) found.push(at)
  return texts(found)
}

describe('where the clocks are set forward', () => {
  test('a time that is left out is run at the first moment after the gap', () => {
    expect(following('30 2 * * *', berlin, '2030-03-30T00:00:00Z', 3)).toEqual([
      '2030-03-30T01:30:00Z',
      '2030-03-31T01:00:00Z',
      '2030-04-01T00:30:00Z',
    ])
  })

  test('a schedule by steps goes on as time goes by', () => {
    expect(following('*/30 * * * *', berlin, '2030-03-31T00:20:00Z', 3)).toEqual([
      '2030-03-31T00:30:00Z',
      '2030-03-31T01:00:00Z',
      '2030-03-31T01:30:00Z',
    ])
  })
})

describe('where the clocks are set back', () => {
  test('a time that is there twice is run once, at its first coming', () => {
    expect(following('30 2,14 * * *', berlin, '2030-10-26T20:00:00Z', 3)).toEqual([
      '2030-10-27T00:30:00Z',
      '2030-10-27T13:30:00Z',
      '2030-10-28T01:30:00Z',
    ])
  })

  test('a schedule by steps is run through both hours', () => {
    expect(following('*/30 2 * * *', berlin, '2030-10-27T00:00:00Z', 4)).toEqual([
      '2030-10-27T00:30:00Z',
      '2030-10-27T01:00:00Z',
      '2030-10-27T01:30:00Z',
      '2030-10-28T01:00:00Z',
    ])
  })
})

// Each of these has gone wrong in a scheduler that people use.
test.each([
  // Midnight does not exist on that day.
  ['0 0 * * 0', 'America/Santiago', '2022-08-28T12:00:00Z', ['2022-09-04T04:00:00Z', '2022-09-11T04:00:00Z']],
  ['0 0 10 * *', 'America/Sao_Paulo', '2014-10-13T00:00:00Z', ['2014-11-10T02:00:00Z']],
  ['0 9 10 * *', 'America/Sao_Paulo', '2018-10-17T00:00:00Z', ['2018-11-10T11:00:00Z']],
  // The only day of the year is the one with the gap.
  ['0 1 30 3 *', 'Europe/Lisbon', '2025-01-01T00:00:00Z', ['2025-03-30T01:00:00Z', '2026-03-30T00:00:00Z']],
  // A day of 23 hours is no reason to leave it out.
  ['0 12 * * 0', berlin, '2022-03-24T11:00:00Z', ['2022-03-27T10:00:00Z']],
  ['5 0 * * *', 'Europe/Amsterdam', '2021-03-28T00:00:00Z', ['2021-03-28T22:05:00Z']],
  ['0 10 2 * * *', 'Europe/Amsterdam', '2021-03-28T00:09:00Z', ['2021-03-28T01:00:00Z']],
  ['0 5 * * 7', 'Europe/Rome', '2025-03-29T23:00:00Z', ['2025-03-30T03:00:00Z', '2025-04-06T03:00:00Z']],
  ['0 2 * 3 0#2', 'America/New_York', '2038-01-01T00:00:00Z', ['2038-03-14T07:00:00Z']],
  // The second of two equal times.
  ['* * * * *', 'America/New_York', '2026-11-01T06:30:15Z', ['2026-11-01T06:31:00Z']],
  ['0 0 * * * *', 'UTC', '2025-10-05T02:00:00Z', ['2025-10-05T03:00:00Z']],
  // Days: either suffices where both are given.
  ['0 2 29 2 0', 'UTC', '2028-02-21T00:00:00Z', ['2028-02-27T02:00:00Z', '2028-02-29T02:00:00Z']],
  ['0 0 1-31 * 4', 'UTC', '2024-12-01T00:00:00Z', ['2024-12-02T00:00:00Z', '2024-12-03T00:00:00Z']],
  ['0 0 12 ? * FRI', 'UTC', '2023-04-14T13:00:00Z', ['2023-04-21T12:00:00Z', '2023-04-28T12:00:00Z']],
  ['0 * * * 1-5', 'UTC', '2016-02-29T11:00:00Z', ['2016-02-29T12:00:00Z']],
  ['0 0 * * sun', 'UTC', '2022-02-17T00:00:00Z', ['2022-02-20T00:00:00Z']],
  // The last, the nth and the nearest weekday.
  ['0 0 * * 5L', 'UTC', '2024-07-11T00:00:00Z', ['2024-07-26T00:00:00Z', '2024-08-30T00:00:00Z']],
  ['0 0 * * 6#4', 'UTC', '2024-08-02T00:00:00Z', ['2024-08-24T00:00:00Z', '2024-09-28T00:00:00Z']],
  ['0 0 * * 5#5', 'UTC', '2027-01-30T00:00:00Z', ['2027-04-30T00:00:00Z', '2027-07-30T00:00:00Z']],
  ['0 23 L * ?', 'UTC', '2025-08-31T23:00:00Z', ['2025-09-30T23:00:00Z', '2025-10-31T23:00:00Z']],
  ['0 0 1W * *', 'UTC', '2025-01-31T00:00:00Z', ['2025-02-03T00:00:00Z', '2025-03-03T00:00:00Z']],
  ['0 0 LW * *', 'UTC', '2025-05-01T00:00:00Z', ['2025-05-30T00:00:00Z', '2025-06-30T00:00:00Z']],
  // Leap days: 2100 has none.
  ['0 9 29 2 *', 'UTC', '2024-02-29T09:00:00Z', ['2028-02-29T09:00:00Z']],
  ['0 0 29 2 *', berlin, '2096-03-01T00:00:00Z', ['2104-02-28T23:00:00Z']],
  ['0 0 31 * *', 'UTC', '2030-01-31T00:00:00Z', ['2030-03-31T00:00:00Z', '2030-05-31T00:00:00Z']],
])('%s in %s after %s', (schedule, timeZone, after, expected) => {
  expect(following(schedule, timeZone, after, expected.length)).toEqual(expected)
  // Looked for from the end, the same.
  const last = expected.at(-1) as string
  expect(texts(cronTimes(schedule, timeZone).between(ms(after), ms(last), 1))).toEqual([last])
})

describe('what the times depend on', () => {
  afterEach(() => {
    vi.useRealTimers()
    vi.unstubAllEnvs()
  })

  test('not on the clock of the machine, nor on its time zone', () => {
    const ask = () => [
      following('30 2 * * 1', berlin, '2030-03-28T00:00:00.7Z', 4),
      texts(
        cronTimes('0 4 1 * *', 'Asia/Tokyo').between(
          ms('2029-01-01T00:00:00Z'),
          ms('2030-01-01T00:00:00Z'),
          3,
        ),
      ),
    ]
    const first = ask()
    for (const [time, zone] of [
      ['1999-12-31T23:59:59Z', 'America/New_York'],
      ['2049-03-28T01:30:00Z', 'Pacific/Chatham'],
    ] as const) {
      vi.useFakeTimers({ now: ms(time) })
      vi.stubEnv('TZ', zone)
      expect(ask()).toEqual(first)
    }
  })

  test('an interval is counted from 1970: from any moment the same', () => {
    const { next, between } = intervalTimes(300_000)
    expect(texts([next(ms('2030-01-01T00:00:00Z')), next(ms('2030-01-01T00:04:59.999Z'))])).toEqual([
      '2030-01-01T00:05:00Z',
      '2030-01-01T00:05:00Z',
    ])
    expect(between(1, 299_999, 9)).toEqual([])
    expect(between(0, 600_000, 9)).toEqual([300_000, 600_000])
    expect(between(0, 3_000_000, 2)).toEqual([2_700_000, 3_000_000])
    expect(between(600_000, 0, 2)).toEqual([])
  })
})

test('an expression that cannot be read is refused, with what is allowed', () => {
  for (const [schedule, why] of [
    ['', /cron expression/],
    ['* * * *', /five fields/],
    ['61 * * * *', /minute/],
    ['305/15 * * * *', /Invalid value for minute: 305/],
    ['0 30/2 * * *', /Invalid value for hour: 30/],
    ['*/0 * * * *', /step/i],
    ['@reboot', /five fields/],
    ['2030-01-01T00:00:00Z', /five fields/],
    ['0 0 0 1 1 * 2031', /five fields/],
    ['0 0 30 2 *', /matches a future date/],
    ['0 0 31 4,6,9,11 *', /matches a future date/],
    [7 as unknown as string, /cron expression/],
  ] as const) {
    expect(() => cronTimes(schedule, 'UTC'), schedule).toThrow(why)
  }
  expect(() => cronTimes('0 3 * * *', 'Mars/Olympus')).toThrow(
    /timeZone is "Mars\/Olympus", but must be a time zone/,
  )
})
