import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { reject, type SagaHandle } from 'althing/transactions'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, neverAgain, type Scenario } from './scenario.ts'

async function untilWaiting(saga: Pick<SagaHandle, 'status'>, id: string, step: string): Promise<void> {
  await eventually(`saga ${id} waits`, async () =>
    (await saga.status(id)).steps.some(({ name, state }) => name === step && state === 'waiting'),
  )
}

/** Results name the `writer`, so they show which release ran each step. */
function orderSaga({ transactions }: Althing, writer: string, undone: unknown[] = []) {
  return transactions.saga('order', async (saga, item: string) => {
    const options = { compensate: (result: unknown) => void undone.push(result) }
    await saga.lock(`orders/${saga.id}`)
    const reserved = await saga.step('reserve', () => `${writer} reserved ${item}`, options)
    await saga.step('prüfen', () => `${writer} checked ${item}`, options)
    const isApproved = await saga.waitFor<boolean>('approval')
    const charged = await saga.step('charge', () => {
      if (!isApproved) throw reject('declined')
      return `${writer} charged`
    })
    return [reserved, charged]
  })
}

export const waitingSagas: Scenario = {
  async begin(althing) {
    const order = orderSaga(althing, 'old')
    for (const [id, item] of Object.entries({ größe: 'lamp', 7: 'desk', ended: 'chair' })) {
      await order.start(item, { id, keepFor: century })
      await untilWaiting(order, id, 'approval')
    }
    await order.signal('ended', 'approval', true)
    await order.result('ended')
  },
  async resume(althing) {
    const undone: unknown[] = []
    const order = orderSaga(althing, 'new', undone)
    assert.deepEqual(await order.run('chair', { id: 'ended' }), ['old reserved chair', 'old charged'])

    assert.equal((await althing.transactions.lockedBy('orders/größe'))?.id, 'größe')
    assert.equal(await order.signal('größe', 'approval', true), true)
    assert.deepEqual(await order.result('größe'), ['old reserved lamp', 'new charged'])
    assert.equal(await althing.transactions.lockedBy('orders/größe'), undefined)

    assert.equal(await order.signal('7', 'approval', false), true)
    await assert.rejects(order.result('7'), { code: 'failed' })
    assert.deepEqual(undone, ['old checked desk', 'old reserved desk'])
  },
}

function trialSaga({ transactions }: Althing) {
  return transactions.saga('trial', async (saga, isLong: boolean) => {
    // The short sleep outlasts the writer, and is over before a test runs.
    await saga.sleep('trial', isLong ? century : '20s')
    return await saga.waitFor('plan')
  })
}

export const sleepingSagas: Scenario = {
  async begin(althing) {
    const trial = trialSaga(althing)
    for (const id of ['long', 'short']) {
      await trial.start(id === 'long', { id, keepFor: century })
      await trial.signal(id, 'plan', 'signalled early')
      await untilWaiting(trial, id, 'trial')
    }
  },
  async resume(althing) {
    const trial = trialSaga(althing)
    assert.equal(await trial.result('short'), 'signalled early')
    assert.equal(await trial.cancel('long'), true)
    await assert.rejects(trial.result('long'), { code: 'failed' })
  },
}

function refundSaga({ transactions }: Althing, compensate: (result: unknown) => unknown) {
  return transactions.saga(
    'refund',
    async (saga) => {
      await saga.step('charge', ({ key }) => key, { compensate })
      await saga.step('ship', () => Promise.reject(new Error('sold out')), { attempts: 1 })
    },
    { parkAfter: 1 },
  )
}

export const parkedSaga: Scenario<unknown> = {
  async begin(althing) {
    let charge: unknown
    const refund = refundSaga(althing, (result) => {
      charge = result
      throw new Error('the bank is closed')
    })
    await refund.start(null, { id: '1' })
    await eventually('the saga is parked', async () => (await refund.status('1')).parked)
    return charge
  },
  async resume(althing, charge) {
    const refunded: unknown[] = []
    const refund = refundSaga(althing, (result) => refunded.push(result))
    assert.equal(await refund.retry('1'), true)
    await assert.rejects(refund.result('1'), { code: 'failed' })
    assert.deepEqual(refunded, [charge])
  },
}

export const choreography: Scenario = {
  async begin({ transactions }) {
    const saga = transactions.choreography('delivery', ['pack', 'ship'], { pack: { run: () => 'packed' } })
    await saga.start('lamp', { id: '1' })
    await eventually('the first step', async () => (await saga.status('1')).steps[0]?.state === 'done')
  },
  async resume({ transactions }) {
    const saga = transactions.choreography<string>('delivery', ['pack', 'ship'], {
      pack: { run: neverAgain },
      ship: { run: (item) => `shipped ${item}` },
    })
    assert.deepEqual({ ...(await saga.result('1')) }, { pack: 'packed', ship: 'shipped lamp' })
  },
}

export const decidedTransaction: Scenario = {
  async begin({ transactions }) {
    const stock = transactions.storeParticipant<number>({
      prepare: async (data, count) => data.put('stock/reserved', count),
      commit: () => Promise.reject(new Error('the warehouse is closed')),
    })
    const sale = transactions.coordinator('sale', { stock }, { protocol: '2pc' })
    await sale.start({ stock: 2 }, { id: '1' })
    await eventually('the decision', async () => (await sale.status('1')).decision === 'commit')
  },
  async resume({ transactions, store }) {
    const stock = transactions.storeParticipant<number>({
      prepare: neverAgain,
      commit: async (data, count) => data.put('stock/sold', count),
    })
    await transactions.coordinator('sale', { stock }, { protocol: '2pc' }).result('1')
    assert.equal((await store.get('stock/sold'))?.value, 2)
  },
}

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
