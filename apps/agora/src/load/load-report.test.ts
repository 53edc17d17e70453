import { expect, onTestFinished, test, vi } from 'vitest'
import { LoadReport } from './load-report.ts'

test('only the time before a recipient reconnects is left out of the online push delay', () => {
  vi.useFakeTimers({ now: 10_000 })
  onTestFinished(() => void vi.useRealTimers())
  const report = new LoadReport()
  report.returning('ada')
  vi.setSystemTime(10_500)
  report.returning('ada')
  const delaysOf = (to: readonly string[], postedMs: number) => {
    report.gotPush(to, postedMs)
    const line = report.line({ atMs: 11_000, process: 'load', online: 2, isJoining: false })
    return [line.pushDelay.max, line.onlinePushDelay?.max]
  }
  expect(delaysOf(['ada'], 1_000)).toEqual([9_500, 500])
  expect(delaysOf(['ada'], 10_400)).toEqual([100, 100])
  expect(delaysOf(['ada', 'bob'], 1_000)).toEqual([9_500, 9_500])
})
