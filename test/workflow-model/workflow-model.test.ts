import { expect, test } from 'vitest'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { reject, TransactionService } from '../../src/blocks/transactions/index.ts'
import { effort } from '../levels/level.ts'
import { LongLifeBed } from './long-life-bed.ts'
import { longLives, threeYears } from './long-lives.ts'
import { runProgram, variantOf } from './run-program.ts'

test.each(Object.entries(longLives))('%s', (_, life) => LongLifeBed.run(undefined, life))

const customers = effort(4, 100)

test(`${customers} subscriptions are charged once a month through three years of deploys, an outage and a restore`, () =>
  LongLifeBed.run(undefined, (bed) => threeYears(bed, customers)))

test('generated workflows account for every effect, with and without operators', async () => {
  const seen = new Set<string | undefined>()
  const [actions, answers, troubles] = [new Set<string>(), new Set<string>(), new Set<string>()]
  for (let seed = 1; seed <= effort(300, 40_000); seed++) {
    const { ledger } = await runProgram({ openLocalStore, reject, TransactionService }, seed, variantOf(seed))
    expect(ledger.violations, `npm run workflow-model -- --programs 1 --seed ${seed}`).toEqual([])
    for (const action of ledger.actions) actions.add(action)
    for (const outcome of ledger.tokenOutcomes) answers.add(outcome)
    for (const trouble of ledger.troubles) troubles.add(trouble)
    if (variantOf(seed).hasOperator) continue
    for (const { end } of ledger.runs.values()) {
      seen.add(end?.state)
      for (const { reason } of end?.unresolved ?? []) seen.add(reason)
    }
  }
  expect([...actions].sort().join()).toBe(
    'cancel,forceCancel,restart,resume,resumed and aborted,resumed and completed,retry,skip,terminate',
  )
  expect([...troubles].sort().join()).toBe(
    'bug before the first step,bug between steps,bug in a compensation,bug in a step,mixed code,outage,outage of days',
  )
  expect([...answers]).toEqual(expect.arrayContaining(['accepted', 'duplicate', 'too-late']))
  expect(seen).toEqual(
    new Set([
      'aborted',
      'completed',
      'failed',
      'lost-race',
      'no-compensation',
      'skipped-cleanup',
      'unfinished',
      'unread-signal',
    ]),
  )
})

test('a compensation that is deployed after a crash undoes a first step whose start was never stored', async () => {
  const { program, ledger } = await runProgram({ openLocalStore, reject, TransactionService }, 1319)
  expect([program.body[0], program.crashes]).toMatchObject([{ type: 'step', undoFrom: 2 }, [5, 1]])
  expect(ledger.violations).toEqual([])
})

test.each([45_419, 84_451])(
  'a workflow that is cancelled as it ends, with a next run due, still hears of its child (seed %i)',
  async (seed) => {
    const { program, ledger } = await runProgram({ openLocalStore, reject, TransactionService }, seed)
    expect(program.events.map(({ type }) => type)).toEqual(
      expect.arrayContaining(['cancel', 'signalWithStart']),
    )
    expect(ledger.violations).toEqual([])
  },
)

test('after a crash, each parallel first step counts as attempted, and is reported if it loses a race', async () => {
  const { program, ledger } = await runProgram({ openLocalStore, reject, TransactionService }, 44_596)
  expect([program.body[0]?.type, program.crashes]).toEqual(['race', [1]])
  expect(ledger.violations).toEqual([])
})

test.each([
  ['a second resume keeps the winner of a race that the first had begun to repeat', 3_840, false],
  ['a repeated step that draws random values can be replayed', 5_534, true],
] as const)('%s', async (_, seed, hasTwoWorkers) => {
  const variant = { hasTwoWorkers, hasOperator: true }
  const { ledger } = await runProgram({ openLocalStore, reject, TransactionService }, seed, variant)
  expect([...ledger.actions].join()).toContain('resumed')
  expect(ledger.violations).toEqual([])
})

test('a trial replay has the code of its own process, even after a deploy', async () => {
  const { ledger } = await runProgram({ openLocalStore, reject, TransactionService }, 5485, variantOf(5485))
  expect(ledger.violations).toEqual([])
})
