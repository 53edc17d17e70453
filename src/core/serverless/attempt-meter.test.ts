import { expect, test } from 'vitest'
import { AttemptMeter, type Overruns } from './attempt-meter.ts'

/** What a step or job stores after an attempt that had a whole call, and made these progress reports. */
function cutOff(before: Overruns, reports: readonly number[]): Overruns {
  const clock = { monotonicMs: () => 0, wallMs: () => 0 }
  const host = {
    clock,
    isWholeCall: () => true,
    hasHadAllTime: () => true,
    replies: { lastMs: 0 },
    learn() {},
  }
  const meter = new AttemptMeter(host, before)
  for (const report of reports) meter.report(String(report))
  return meter.cutOff()
}

// A stored sample: work that has reported 1 to 6, and has then started over twice.
const stored = { overruns: 2, landmark: -1678341007 }

test('stored work that starts over counts an overrun, and work that resumes begins a new count', () => {
  expect(cutOff({}, [1, 2, 3, 4, 5, 6])).toEqual({ landmark: stored.landmark })
  expect(cutOff(stored, [1, 2, 3, 4, 5])).toEqual({ ...stored, overruns: 3 })
  expect(cutOff(stored, [6, 7]).overruns).toBeUndefined()
})

test('work that was stored without a landmark keeps its count', () => {
  expect(cutOff({ overruns: 1.125 }, [])).toEqual({ overruns: 2.125 })
})
