import { expect, test } from 'vitest'
import type { RetryHint } from '../../../core/retries/retry-errors.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { decideAfterFailure, type FailureDecision, type FailureFacts, failureTable } from './after-failure.ts'
import type { Attempts, StepRecord } from './run-record.ts'

const nowMs = 1_000_000
const hints: readonly RetryHint[] = [
  {},
  {},
  { reason: 'rejected' },
  { isDoubtful: true },
  { needsRepair: true },
  { minDelayMs: 700_000 },
  { delayMs: 5_000, isUncounted: false },
  { delayMs: 5_000, isUncounted: true },
  { delayMs: 2_000, isUncounted: true, refusedSinceMs: nowMs },
]

/** The facts are frozen, so a decision that changes them throws. */
function generate(seed: number): FailureFacts {
  const random = new SeededRandom(seed)
  const chance = (share: number): boolean => random.float() < share
  const pick = <Value>(...values: Value[]): Value =>
    values[Math.floor(random.float() * values.length)] as Value
  const attemptsSoFar = (): Attempts => {
    const failures = pick(0, 0, 1, 2, 9, 24, 40)
    const uncounted = pick(0, 0, Math.floor(failures / 2))
    return { state: 'open', attempts: failures + 1, failures, uncounted, isOverdue: chance(0.2) || undefined }
  }
  const isCompensation = chance(0.25)
  const isWorkflow = chance(0.85)
  const isRunning = chance(isCompensation ? 0.2 : 0.85)
  const step: StepRecord = Object.freeze({
    ...attemptsSoFar(),
    ...{ name: 'charge', kind: 'step' as const, index: 0, atMs: nowMs - pick(0, 1_000, 900_000) },
    state: isCompensation ? pick<Attempts['state']>('done', 'failed', 'open') : 'open',
    isBranch: !isWorkflow,
    isInternal: chance(0.05),
    retryAtMs: chance(0.1) ? nowMs : undefined,
  })
  const limit = pick({ attempts: 10, isOpenEnded: isWorkflow }, { attempts: 1 }, { attempts: 3 }, {})
  return Object.freeze({
    run: Object.freeze({ isWorkflow, isRunning, isParked: chance(0.05), isFinal: isRunning && chance(0.3) }),
    step,
    work: isCompensation ? Object.freeze(attemptsSoFar()) : step,
    isCompensation,
    options: Object.freeze({
      ...limit,
      backoff: pick(undefined, { minMs: 100, maxMs: 400 }),
      waitMs: chance(0.1) ? 30_000 : undefined,
      retryForMs: chance(0.2) ? 600_000 : undefined,
    }),
    parkAfter: pick(undefined, undefined, 3),
    hint: Object.freeze(pick(...hints)),
    isHintInferred: chance(0.5),
    isBadRequest: chance(0.5),
    isOldRun: chance(0.7),
    isLimitError: chance(0.1),
    lateCommit: chance(0.2) ? pick('unchecked', 'impossible', 'unknown') : undefined,
    nowMs,
    jitter: random.float(),
  })
}

const cases = Array.from({ length: 20_000 }, (_, seed) => {
  const facts = generate(seed)
  return { seed, facts, decision: decideAfterFailure(facts) }
})

const fails = ({ action }: FailureDecision): boolean => action === 'fail' || action === 'fail-if-caught'
const retries = ({ action }: FailureDecision): boolean => action === 'retry' || action === 'retry-slowly'

test('the generator reaches every row of the table', () => {
  const actions = failureTable.map(({ action }) => action)
  expect(new Set(actions).size).toBe(failureTable.length)
  expect(new Set(cases.map(({ decision }) => decision.action))).toEqual(new Set(actions))
})

test('the same facts give the same decision', () => {
  for (const { seed, decision } of cases.slice(0, 200))
    expect(decideAfterFailure(generate(seed))).toEqual(decision)
})

type Claim = (facts: FailureFacts, decision: FailureDecision) => boolean

test.each<[title: string, given: Claim, then: Claim]>([
  [
    'a compensation never fails, and is never dropped',
    (f) => f.isCompensation,
    (_, d) => !fails(d) && d.action !== 'drop',
  ],
  [
    'a limit of Althing never fails a step for good',
    (f) => f.isLimitError,
    (_, d) => d.action !== 'fail' && !d.hadNoEffect,
  ],
  [
    'a cause that needs a repair never fails the step of a running run',
    (f) => f.hint.needsRepair === true && f.run.isRunning,
    (_, d) => !fails(d),
  ],
  [
    'rejected work is not retried, unless it may have committed or is a bad request that must not end the run',
    (f) =>
      f.hint.reason === 'rejected' &&
      f.lateCommit !== 'unknown' &&
      !(f.isBadRequest && (f.isOldRun || f.run.isFinal || f.isCompensation)),
    (_, d) => !retries(d) && d.retryAtMs === undefined,
  ],
  [
    'a late bad request without a chosen limit is thrown at once, and retried if uncaught',
    ({ options, run, step, ...f }, d) =>
      f.isBadRequest &&
      f.isOldRun &&
      f.hint.reason === 'rejected' &&
      options.isOpenEnded === true &&
      (options.waitMs ?? options.retryForMs ?? step.lock) === undefined &&
      run.isWorkflow &&
      run.isRunning &&
      !(run.isFinal || run.isParked || step.isInternal || step.isBranch) &&
      fails(d),
    (_, d) => d.isOverdue && d.retryAtMs !== undefined,
  ],
  [
    'a SQL step fails only if no attempt can commit later',
    (f, d) => f.lateCommit !== undefined && fails(d),
    (_, d) => d.isCertain,
  ],
  [
    'a step loses its compensation only for an explicit refusal of its first attempt',
    (_, d) => fails(d) && d.hadNoEffect,
    (f) => f.step.attempts === 1 && !f.isHintInferred && !f.step.isBranch,
  ],
  [
    'a step without a chosen limit outlasts any outage',
    ({ options, run, hint, ...f }) =>
      options.isOpenEnded === true &&
      (options.waitMs ?? options.retryForMs ?? f.lateCommit) === undefined &&
      !(run.isFinal || f.isCompensation || f.isLimitError) &&
      Object.keys(hint).length === 0,
    (f, d) => d.action === 'retry' && d.isOverdue === f.work.failures + 1 - (f.work.uncounted ?? 0) >= 10,
  ],
  [
    'past the point of no return, a step that fails without a rejection is retried if uncaught',
    (f, d) => f.run.isFinal && fails(d) && f.hint.reason === undefined && f.parkAfter === undefined,
    (_, d) => d.retryAtMs !== undefined,
  ],
  [
    'a retry has a time, which honours the delay that the error asks for',
    (_, d) => retries(d) || d.retryAtMs !== undefined,
    (f, d) => (d.retryAtMs ?? 0) >= nowMs + (f.hint.delayMs ?? f.hint.minDelayMs ?? 1),
  ],
  [
    'a postponement uses no attempt',
    (f) => f.hint.isUncounted === true && f.run.isWorkflow && f.options.retryForMs === undefined,
    (f, d) => d.action === 'retry' && d.uncounted === (f.work.uncounted ?? 0) + 1,
  ],
  [
    'a rollback drops a step instead of parking at it',
    (f) => !f.run.isRunning && !f.isCompensation,
    (_, d) => d.action !== 'park',
  ],
  [
    'parkAfter stops the slow retries',
    (f) => f.parkAfter !== undefined,
    (_, d) => d.action !== 'retry-slowly',
  ],
])('%s', (_, given, then) => {
  const matching = cases.filter(({ facts, decision }) => given(facts, decision))
  expect(matching.length).toBeGreaterThan(20)
  expect(matching.find(({ facts, decision }) => !then(facts, decision))).toBeUndefined()
})
