import { expect, test } from 'vitest'
import { reportFailure } from './background-failure.ts'
import { type ErrorCode, refusal } from './errors.ts'

/** Runs a loop that fails once a second, and returns the seconds of its attempts and warnings. */
function failFor(seconds: number, code: ErrorCode, queues = ['mails']) {
  let nowMs = 0
  const attempts: number[] = []
  const warnings: number[] = []
  const world = {
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    logger: { log: (level: string) => void (level === 'warn' && warnings.push(nowMs / 1_000)) },
  }
  while (nowMs < seconds * 1_000) {
    attempts.push(nowMs / 1_000)
    const delays = queues.map((queue) => reportFailure(world, 'failed', refusal(code, code), { queue }))
    nowMs += 1_000 + Math.max(...delays)
  }
  return { attempts, warnings }
}

test.each([
  ['unavailable', 4, []],
  ['unavailable', 130, [5, 65, 125]],
  ['lease-not-found', 1, []],
  ['no-space', 70, [0, 60]],
  ['closed', 70, []],
] as const)('%s for %i s warns at %j, and does not slow the loop', (code, seconds, expected) => {
  const { attempts, warnings } = failFor(seconds, code)
  expect(warnings).toEqual(expected)
  expect(attempts).toHaveLength(seconds)
})

test('a denied permission is reported once, and rechecked ever less often', () => {
  expect(failFor(130, 'permission-denied')).toEqual({
    attempts: [0, 1, 3, 7, 15, 31, 62, 93, 124],
    warnings: [0],
  })
})

test('an outage gets one warning for all subjects, and a refusal one for each', () => {
  expect(failFor(10, 'timeout', ['a', 'b']).warnings).toEqual([5])
  expect(failFor(10, 'permission-denied', ['a', 'b']).warnings).toEqual([0, 0])
})
