// Runs that wait for their time or have a priority, and a schedule.
import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

const name = 'renewal'
const far = new Date('2999-01-01')
const priorities = { low: -1, plain: 0, high: 7 }

/** The writer has no worker, so every job stays as it was added. */
async function begin({ workflows }: Althing): Promise<void> {
  const renewal = workflows.open(name, undefined, { keepFor: century })
  await renewal.start('far', {
    id: 'far',
    at: far,
    key: 'größe',
    priority: 3,
    tags: ['later'],
    timeout: '1h',
  })
  await renewal.start('cancelled', { id: 'cancelled', at: far })
  await renewal.cancel('cancelled')
  await renewal.start('due', { id: 'due', delay: 100, key: 'größe', timeout: century })
  await renewal.signal('due', 'note', 'early')
  for (const [id, priority] of Object.entries(priorities))
    await renewal.start(id, { id, key: 'ada', priority })
  await renewal.repeat('größe/1', 'repeated', { every: '1s', tags: ['repeated'], priority: 2 })
}

async function resume({ workflows }: Althing): Promise<void> {
  const begun: string[] = []
  const renewal = workflows.open(
    name,
    async (workflow, input: string) => {
      await workflow.step('begin', () => void begun.push(input))
      return input === 'due' ? await workflow.waitFor('note') : input
    },
    { perKey: { concurrency: 1 } },
  )
  assert.equal(await renewal.result('due'), 'early')
  await assert.rejects(renewal.result('cancelled'), { code: 'failed' })
  await renewal.result('low')
  assert.deepEqual(
    begun.filter((id) => id in priorities),
    ['high', 'plain', 'low'],
  )
  const run = await eventually('the schedule starts a run', async () =>
    (await workflows.search({ name, tags: ['repeated'] })).runs.at(0),
  )
  assert.deepEqual([await renewal.result(run.id), run.priority], ['repeated', 2])
  assert.deepEqual(
    (await renewal.repeats()).map(({ id, everyMs }) => [id, everyMs]),
    [['größe/1', 1_000]],
  )
  assert.equal(await renewal.stopRepeating('größe/1'), true)
  const { dueMs, priority, key, parked, steps } = await renewal.status('far')
  assert.deepEqual([dueMs, priority, key, parked, steps], [far.getTime(), 3, 'größe', undefined, []])
}

export const scheduledStarts: Scenario = { begin, resume }

/** A schedule that catches up. Its first period was overdue when the price changed, so that one is stored as a job. */
export const overduePeriods: Scenario<number> = {
  async begin({ workflows }) {
    const rent = workflows.open('rent', undefined, { keepFor: century })
    const rule = { missed: 'run-all', maxMissed: 2, standalone: true } as const
    await rent.repeat('lease', 100, { every: '1s', ...rule })
    const firstMs = (await rent.repeats())[0]?.nextAtMs as number
    await eventually('the first period is due', async () => Date.now() > firstMs || undefined)
    await rent.repeat('lease', 200, { every: '1d', ...rule })
    return firstMs
  },
  async resume({ workflows }, firstMs) {
    const rent = workflows.open('rent', async (workflow, cents: number) => [workflow.now(), cents])
    const bill = await eventually('the first period is billed', () =>
      rent.result(`lease@${firstMs}`).catch(() => undefined),
    )
    assert.deepEqual(bill, [firstMs, 100])
    assert.equal(await rent.stopRepeating('lease'), true)
  },
}

/** A scheduled run and its child, which are both marked as scheduled. The notes are the run's id and the key of the child's step. */
export const scheduledChild: Scenario<{ id: string; key: string }> = {
  async begin({ workflows }) {
    const keys = new Map<string, string>()
    const { payroll } = openPayroll(workflows, keys)
    await payroll.repeat('wages', null, { every: '1s' })
    const [id, key] = await eventually('a child has begun to pay', async () => [...keys][0])
    await payroll.stopRepeating('wages')
    return { id, key }
  },
  async resume({ workflows }, { id, key }) {
    const { payroll, payment } = openPayroll(workflows, new Map())
    await payment.signal(id, 'paid')
    assert.equal(await payroll.result(id), key)
  },
}

function openPayroll(workflows: Althing['workflows'], keys: Map<string, string>) {
  const options = { keepFor: century }
  const payment = workflows.open(
    'wage',
    async (workflow) => {
      const key = await workflow.step('pay', (step) => step.key)
      await workflow.step('note', () => void keys.set(workflow.id, key))
      await workflow.waitFor('paid')
      return key
    },
    options,
  )
  const payroll = workflows.open(
    'wages',
    (workflow) => workflow.child('ada', payment, undefined, { id: workflow.id }),
    options,
  )
  return { payroll, payment }
}
