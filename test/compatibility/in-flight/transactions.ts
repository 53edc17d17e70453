import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { reject, type Workflow } from 'althing/workflows'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, neverAgain, type Scenario } from './scenario.ts'

async function untilWaiting(workflow: Pick<Workflow, 'status'>, id: string, step: string): Promise<void> {
  await eventually(`run ${id} waits`, async () =>
    (await workflow.status(id)).steps.some(({ name, state }) => name === step && state === 'waiting'),
  )
}

/** Results name the `writer`, so they show which release ran each step. */
function orderOf({ workflows }: Althing, writer: string, undone: unknown[] = []) {
  return workflows.open('order', async (workflow, item: string) => {
    const options = { compensate: (result: unknown) => void undone.push(result) }
    await workflow.lock(`orders/${workflow.id}`)
    const reserved = await workflow.step('reserve', () => `${writer} reserved ${item}`, options)
    await workflow.step('prüfen', () => `${writer} checked ${item}`, options)
    const isApproved = await workflow.waitFor<boolean>('approval')
    const charged = await workflow.step('charge', () => {
      if (!isApproved) throw reject('declined')
      return `${writer} charged`
    })
    return [reserved, charged]
  })
}

export const waitingSagas: Scenario = {
  async begin(althing) {
    const order = orderOf(althing, 'old')
    for (const [id, item] of Object.entries({ größe: 'lamp', 7: 'desk', ended: 'chair' })) {
      await order.start(item, { id, keepFor: century })
      await untilWaiting(order, id, 'approval')
    }
    await order.signal('ended', 'approval', true)
    await order.result('ended')
  },
  async resume(althing) {
    const undone: unknown[] = []
    const order = orderOf(althing, 'new', undone)
    assert.deepEqual(await order.run('chair', { id: 'ended' }), ['old reserved chair', 'old charged'])

    assert.equal((await althing.workflows.lockedBy('orders/größe'))?.id, 'größe')
    assert.equal(await order.signal('größe', 'approval', true), true)
    assert.deepEqual(await order.result('größe'), ['old reserved lamp', 'new charged'])
    assert.equal(await althing.workflows.lockedBy('orders/größe'), undefined)

    assert.equal(await order.signal('7', 'approval', false), true)
    await assert.rejects(order.result('7'), { code: 'failed' })
    assert.deepEqual(undone, ['old checked desk', 'old reserved desk'])
  },
}

function trialOf({ workflows }: Althing) {
  return workflows.open('trial', async (workflow, isLong: boolean) => {
    // The short sleep outlasts the writer, and is over before a test runs.
    await workflow.sleep('trial', isLong ? century : '20s')
    return await workflow.waitFor('plan')
  })
}

export const sleepingSagas: Scenario = {
  async begin(althing) {
    const trial = trialOf(althing)
    for (const id of ['long', 'short']) {
      await trial.start(id === 'long', { id, keepFor: century })
      await trial.signal(id, 'plan', 'signalled early')
      await untilWaiting(trial, id, 'trial')
    }
  },
  async resume(althing) {
    const trial = trialOf(althing)
    assert.equal(await trial.result('short'), 'signalled early')
    assert.equal(await trial.cancel('long'), true)
    await assert.rejects(trial.result('long'), { code: 'failed' })
  },
}

function refundOf({ workflows }: Althing, compensate: (result: unknown) => unknown) {
  return workflows.open(
    'refund',
    async (workflow) => {
      await workflow.step('charge', ({ key }) => key, { compensate })
      await workflow.step('ship', () => Promise.reject(new Error('sold out')), { attempts: 1 })
    },
    { parkAfter: 1 },
  )
}

export const parkedSaga: Scenario<unknown> = {
  async begin(althing) {
    let charge: unknown
    const refund = refundOf(althing, (result) => {
      charge = result
      throw new Error('the bank is closed')
    })
    await refund.start(null, { id: '1' })
    await eventually('the run is parked', async () => (await refund.status('1')).parked)
    return charge
  },
  async resume(althing, charge) {
    const refunded: unknown[] = []
    const refund = refundOf(althing, (result) => refunded.push(result))
    assert.equal(await refund.retry('1'), true)
    await assert.rejects(refund.result('1'), { code: 'failed' })
    assert.deepEqual(refunded, [charge])
  },
}

export const choreography: Scenario = {
  async begin({ transactions }) {
    const workflow = transactions.choreography('delivery', ['pack', 'ship'], {
      pack: { run: () => 'packed' },
    })
    await workflow.start('lamp', { id: '1' })
    await eventually('the first step', async () => (await workflow.status('1')).steps[0]?.state === 'done')
  },
  async resume({ transactions }) {
    const workflow = transactions.choreography<string>('delivery', ['pack', 'ship'], {
      pack: { run: neverAgain },
      ship: { run: (item) => `shipped ${item}` },
    })
    assert.deepEqual({ ...(await workflow.result('1')) }, { pack: 'packed', ship: 'shipped lamp' })
  },
}

/** It has decided to commit, but its participant fails to. `prefix` names the participant's keys. */
const decided = (name: string, protocol: '2pc' | 'tcc', prefix: string): Scenario => ({
  async begin({ transactions }) {
    const stock = transactions.storeParticipant<number>({
      prepare: async (data, count) => data.put(`${prefix}/reserved`, count),
      commit: () => Promise.reject(new Error('the warehouse is closed')),
    })
    const sale = transactions.coordinator(name, { stock }, { protocol })
    await sale.start({ stock: 2 }, { id: '1' })
    await eventually('the decision', async () => (await sale.status('1')).decision === 'commit')
  },
  async resume({ transactions, store }) {
    const stock = transactions.storeParticipant<number>({
      prepare: neverAgain,
      commit: async (data, count) => data.put(`${prefix}/sold`, count),
    })
    await transactions.coordinator(name, { stock }, { protocol }).result('1')
    assert.equal((await store.get(`${prefix}/sold`))?.value, 2)
  },
})

export const decidedTransaction = decided('sale', '2pc', 'stock')
export const confirmingTransaction = decided('seating', 'tcc', 'seats')

const payment = { caller: 'Þór', request: { euros: 20, für: 'tea' }, keepFor: century } as const

export const idempotency: Scenario = {
  async begin({ transactions }) {
    for (const key of awkwardKeys) await transactions.once('pay', { ...payment, key }, () => `paid ${key}`)
  },
  async resume({ transactions }) {
    for (const key of awkwardKeys)
      assert.equal(await transactions.once<string>('pay', { ...payment, key }, neverAgain), `paid ${key}`)
    await assert.rejects(transactions.once('pay', { ...payment, key: '7', request: 1 }, neverAgain), {
      code: 'conflict',
    })
  },
}
