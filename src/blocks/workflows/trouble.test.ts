// What needs the real queues, the log or the types. test/workflow-model/long-lives.ts has the rest, for keys and tables.
import { expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { open } from '../althing.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

function serviceOf(app: App) {
  const lines: string[] = []
  const logger = { log: (level: string, message: string) => void lines.push(`${level}: ${message}`) }
  return {
    lines,
    service: new TransactionService({ ...app, world: { ...app.world, logger } }),
  }
}

const declined = () => Object.assign(new Error('declined'), { status: 402 })
const warning = 'warn: a workflow step failed'

test.each([
  ['is caught', declined, true, [warning]],
  ['ends the run', declined, false, [warning, 'error: a workflow did not catch the failure of a step']],
  ['is its own reject', () => reject('sold out'), false, []],
] as const)('the log of a failure that %s', (_, failure, catches, expected) =>
  simulate(async (app) => {
    const { service, lines } = serviceOf(app)
    const flow = service.open('flow', async (workflow) => {
      const step = workflow.step('charge', () => Promise.reject(failure()))
      await (catches ? step.catch(() => {}) : step)
    })
    await flow.run(null).catch(() => {})
    expect(lines).toEqual(expected)
  }),
)

test('the runs of signalWithStart take turns by runKey, also one that an unread signal starts', () =>
  simulate(async (app) => {
    const { service } = serviceOf(app)
    const events: string[] = []
    const body = async (workflow: WorkflowContext) => {
      const item = await workflow.waitFor<string>('add')
      await workflow.step('begin', () => void events.push(`begin ${item}`))
      await workflow.sleep('pack', '5s')
      await workflow.step('end', () => void events.push(`end ${item}`))
    }
    const carts = service.open('cart', body, { perKey: { concurrency: 1 } })
    for (const [id, item] of [
      ['a', 'lamp'],
      ['b', 'vase'],
      ['a', 'rug'],
    ] as const)
      await carts.signalWithStart(id, 'add', item, { runKey: 'ada', key: item })
    await sleep(app.world, 30_000)
    expect(events.map((each) => each.split(' ')[0]).join()).toBe('begin,end,begin,end,begin,end')
    const found = await service.search({ key: 'ada', state: 'completed' })
    expect(found.runs.map(({ id }) => id)).toEqual(['a', 'b'])
    expect((await carts.history('a', { run: 1 })).steps[0]?.result).toBe('lamp')
    await expect(carts.signalWithStart('c', 'add', 1, { runKey: '' })).rejects.toThrow('runKey')
  }))

test('refused, withdrawn and repeated updates and a late decline, wherever the worker crashes', () =>
  testWorkflow(
    async ({ althing, sleep: pass }) => {
      const charged = new Map<string, number>()
      const loans = althing.workflows.open('loan', async (workflow) => {
        await workflow.pointOfNoReturn()
        await workflow.waitFor('approved')
        const update = await workflow.waitForUpdate<{ cents: number }>('repay')
        const { cents } = update.value
        const fee = await workflow.step('card', () => Promise.reject(declined())).catch(() => 15)
        await workflow.step('bank', ({ key }) => void charged.set(key, cents + fee))
        await update.reply(cents + fee)
      })
      await loans.start(null, { id: 'a' })
      const repay = async (key: string, value: unknown) => {
        const reply = loans
          .update('a', 'repay', value, { key, timeout: '1h' })
          .catch(({ code }: { code: string }) => code)
        await pass('10m')
        return await reply
      }
      const caller = new AbortController()
      const early = loans
        .update('a', 'repay', { cents: 300 }, { key: 'good', signal: caller.signal })
        .catch((thrown: unknown) => thrown)
      await pass('1s')
      caller.abort()
      expect(await early).toMatchObject({ outcome: 'none' })
      await loans.signal('a', 'approved')
      expect(await repay('bad', null)).toBe('failed')
      expect(charged.size).toBe(0)
      expect(await repay('good', { cents: 300 })).toBe(315)
      expect([...charged.values()]).toEqual([315])
    },
    { crashes: true },
  ))

test('bad options are refused before anything starts', () =>
  simulate(async (app) => {
    const flow = serviceOf(app).service.open('flow')
    await expect(flow.start(1, { replaceEnded: 'yes' as never })).rejects.toThrow(
      /replaceEnded.*true or false/,
    )
    await expect(flow.start(1, { replaceEnded: true, transaction: {} as never })).rejects.toThrow(
      /replaceEnded.*after the commit/,
    )
    await expect(flow.history('a', { run: 0 })).rejects.toMatchObject({ code: 'invalid-argument' })
    await expect(flow.history('a', { run: 1 })).rejects.toMatchObject({ code: 'not-found' })
  }))

test('continueAsNew takes the type of the input', async () => {
  await using althing = await open('memory:')
  const months = althing.workflows.open('months', async (workflow, month: number) => {
    // @ts-expect-error -- The input is a number.
    if (month < 0) await workflow.continueAsNew('1')
    return month < 3 ? await workflow.continueAsNew(month + 1) : await plain(workflow, month)
  })
  const plain = async (_: WorkflowContext, month: number) => month
  expectTypeOf(althing.workflows.open('plain', plain).start).parameter(0).toBeNumber()
  althing.workflows.open(
    'plans',
    // @ts-expect-error -- The schema has no such field.
    (workflow) => workflow.continueAsNew({ plans: 'pro' }),
    { schema: z.object({ plan: z.string() }) },
  )
  expect(await months.run(1)).toBe(3)
})
