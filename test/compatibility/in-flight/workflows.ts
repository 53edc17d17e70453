import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { replayWorkflow } from 'althing/testing/workflows'
import type { WorkflowContext, WorkflowHistory } from 'althing/workflows'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, type Scenario } from './scenario.ts'

/** Enough steps to fill several pages of history. */
const steps = 40

/** Results name the `writer`, so they show which release ran each step. */
const cartOf = (writer: string) => async (workflow: WorkflowContext, run: number) => {
  if (run === 1) return await workflow.continueAsNew(2)
  const replayed = [workflow.patched('vat'), workflow.uuid(), workflow.random(), workflow.now()]
  const writers: string[] = []
  for (let i = 0; i < steps; i++) writers.push(await workflow.step('count', () => writer))
  await workflow.transaction('deposit', async (data) =>
    data.put('cart/deposits', ((await data.get<number>('cart/deposits')) ?? 0) + 1),
  )
  const items = [await workflow.waitFor('add')]
  workflow.setState(replayed)
  const { name } = await workflow.race({
    paid: workflow.waitFor('pay'),
    expired: workflow.sleep('expiry', century),
  })
  while (items.at(-1) !== 'last') items.push(await workflow.waitFor('add'))
  return { replayed, writers, name, items }
}

export const queuedSignals: Scenario<{ readonly replayed: unknown; readonly history: WorkflowHistory }> = {
  since: '0.2',
  async begin({ workflows }) {
    const cart = workflows.open('cart', cartOf('old'))
    await cart.start(1, { id: 'größe', keepFor: century })
    for (const key of awkwardKeys) await cart.signal('größe', 'add', key, { key })
    const replayed = await eventually('the cart waits for payment', () => cart.state('größe'))
    return { replayed, history: await cart.history('größe') }
  },
  async resume({ workflows, store }, { replayed, history }) {
    await replayWorkflow(cartOf('new'), history)
    const cart = workflows.open('cart', cartOf('new'))
    assert.deepEqual(await cart.state('größe'), replayed)
    assert.equal(await cart.signal('größe', 'add', 'duplicate', { key: '007' }), false)
    await cart.signal('größe', 'add', 'last')
    await cart.signal('größe', 'pay')
    assert.deepEqual(await cart.result('größe'), {
      replayed,
      writers: Array(steps).fill('old'),
      name: 'paid',
      items: [...awkwardKeys, 'last'],
    })
    assert.equal((await store.get('cart/deposits'))?.value, 1)
  },
}

function payrollsOf({ workflows }: Althing, writer: string, undone: unknown[] = []) {
  const payment = workflows.open('payment', async (workflow) => {
    const reserved = await workflow.step('reserve', ({ key }) => ({ writer, key }), {
      compensate: (result, { key, stepKey }) =>
        void undone.push({
          id: workflow.id,
          hasStepKey: stepKey === result?.key,
          hasOwnKey: key !== stepKey,
        }),
    })
    workflow.setState('reserved')
    return `${reserved.writer} ${await workflow.waitFor<number>('amount')}`
  })
  const payroll = workflows.open('payroll', async (workflow) => {
    const [first, second] = ['ann', 'bob'].map((name) =>
      workflow.child(name, payment, null, { id: `${workflow.id}-${name}` }),
    )
    const paid = await first
    workflow.setState('half paid')
    return [paid, await second]
  })
  return { payment, payroll }
}

export const childWorkflows: Scenario = {
  since: '0.2',
  async begin(althing) {
    const { payment, payroll } = payrollsOf(althing, 'old')
    for (const id of ['may', 'june']) {
      await payroll.start(null, { id, keepFor: century })
      for (const child of [`${id}-ann`, `${id}-bob`])
        await eventually(`${child} waits`, () => payment.state(child).catch(() => undefined))
      await payment.signal(`${id}-ann`, 'amount', 1)
      await eventually('the first child ends', () => payroll.state(id))
    }
  },
  async resume(althing) {
    const undone: unknown[] = []
    const { payment, payroll } = payrollsOf(althing, 'new', undone)
    await payment.signal('may-bob', 'amount', 2)
    assert.deepEqual(await payroll.result('may'), ['old 1', 'old 2'])
    await payroll.cancel('june')
    await assert.rejects(payroll.result('june'), { code: 'failed' })
    assert.deepEqual(undone, [{ id: 'june-bob', hasStepKey: true, hasOwnKey: true }])
  },
}

/** Above the 64 KiB that fit into a workflow's record. */
const large = (word: string): string => `${word} 🦊 `.repeat(10_000)

const reportOf = ({ workflows }: Althing, writer: string) =>
  workflows.open('report', async (workflow, input: string) => {
    const draft = await workflow.step('draft', () => large(writer))
    await (await workflow.waitForUpdate('author')).reply(await workflow.step('sign', () => writer))
    await workflow.waitFor('publish')
    return input + draft
  })

export const largeValues: Scenario = {
  async begin(althing) {
    const report = reportOf(althing, 'old')
    for (const id of ['ended', 'waiting']) {
      await report.start(large(id), { id, keepFor: century })
      await report.update(id, 'author', null, { key: '7' })
    }
    await report.signal('ended', 'publish')
    await report.result('ended')
  },
  async resume(althing) {
    const report = reportOf(althing, 'new')
    assert.equal(await report.update('waiting', 'author', null, { key: '7' }), 'old')
    await report.signal('waiting', 'publish')
    for (const id of ['ended', 'waiting']) assert.ok((await report.result(id)) === large(id) + large('old'))
  },
}

const ticketOf = ({ workflows }: Althing, writer: string) =>
  workflows.open(
    'ticket',
    async (workflow) => {
      const seat = await workflow.step('seat', () => writer, { compensate() {} })
      const mail = await workflow.step('mail', () => writer)
      workflow.setState('waiting')
      await workflow.waitFor('paid')
      return `${seat} ${mail}`
    },
    { perKey: { concurrency: 1 }, keepFor: century },
  )

export const resumedAndQueued: Scenario = {
  async begin(althing) {
    const ticket = ticketOf(althing, 'old')
    for (const id of ['resumed', 'waiting', 'queued']) await ticket.start(null, { id, key: 'ada' })
    await eventually('the first run waits', () => ticket.state('resumed'))
    await ticket.cancel('resumed')
    await eventually('the second run waits', () => ticket.state('waiting'))
    await ticket.resume('resumed', { keep: ['mail'] })
  },
  async resume(althing) {
    const ticket = ticketOf(althing, 'new')
    for (const [id, result] of Object.entries({
      waiting: 'old old',
      queued: 'new new',
      resumed: 'new old',
    })) {
      await ticket.signal(id, 'paid')
      assert.equal(await ticket.result(id), result)
    }
  },
}
