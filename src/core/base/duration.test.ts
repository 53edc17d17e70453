import { expect, test } from 'vitest'
import { type Duration, formatDurationMs, parseDurationMs } from './duration.ts'

test.each([
  [0, 0],
  [1.5, 1.5],
  ['250ms', 250],
  ['30s', 30_000],
  ['5m', 300_000],
  ['2h', 7_200_000],
  ['7d', 604_800_000],
  ['2w', 1_209_600_000],
  ['1.5h', 5_400_000],
  ['.5s', 500],
  ['1.1m', 66_000],
  ['5 min', 300_000],
  ['5 Minutes', 300_000],
  ['90 seconds', 90_000],
  ['1 hour', 3_600_000],
  ['30S', 30_000],
  [' 30s ', 30_000],
  ['1h30m', 5_400_000],
  ['1h 30m 5s', 5_405_000],
  ['1 day 12 hours', 129_600_000],
])('%j is read as %d ms', (text, ms) => expect(parseDurationMs(text)).toBe(ms))

test.each([
  '',
  ' ',
  '5',
  's',
  '-5s',
  '+5s',
  '1,5h',
  '1e3s',
  '5M',
  '5 months',
  '1h30',
  '30m1h',
  '1m1m',
  '5  s',
  '5s!',
  '٣s',
  -1,
  Number.NaN,
  Number.POSITIVE_INFINITY,
  null,
  [5],
])('%j is no length of time', (text) => expect(parseDurationMs(text as Duration)).toBeUndefined())

test.each([0, 850, 1_500, 59_990, 200_000, 7_500_000, 349_200_000, 10 * 604_800_000])(
  'what is shown for %d ms can be typed',
  (ms) => {
    const read = parseDurationMs(formatDurationMs(ms)) as number
    expect(Math.abs(read - ms)).toBeLessThanOrEqual(Math.max(50, ms * 0.02))
  },
)
