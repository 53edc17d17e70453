import assert from 'node:assert'
import { replaySaga, testSaga } from 'althing/testing/sagas'
import type { Saga, SagaHistory } from 'althing/transactions'
import { approvalOf } from './workflows/approval.ts'
import { payOne, payrollOf } from './workflows/fan-out.ts'
import { subscriptionOf } from './workflows/subscription.ts'

await testSaga(
  async ({ althing, sleep }) => {
    const charges = new Set<string>()
    const billing = { charge: (_: string, key: string) => void charges.add(key) }
    const subscription = althing.workflows.saga('subscription', subscriptionOf(billing))
    await subscription.start(1, { id: 'ada' })
    await sleep('75d')
    await subscription.signal('ada', 'cancel')
    assert.equal(await subscription.result('ada'), 3)
    assert.equal(charges.size, 3)
  },
  { crashes: true },
)

const histories: SagaHistory[] = []
const approval = approvalOf({ send: (text) => console.log(text) })
await testSaga(async ({ althing, sleep }) => {
  const leave = althing.workflows.saga('leave', approval)
  await leave.start('a week off', { id: '7' })
  await sleep('3d')
  histories.push(await leave.history('7'))
  await leave.signal('7', 'decision', true)
  console.log(await leave.result('7'))
})

async function nextRelease(saga: Saga, request: string): Promise<boolean> {
  if (saga.patched('budget')) await saga.step('check budget', () => true)
  return await approval(saga, request)
}

await replaySaga(nextRelease, histories)

await testSaga(async ({ althing: { transactions } }) => {
  const payroll = transactions.saga('payroll', payrollOf(transactions.saga('payment', payOne)))
  console.log(await payroll.run(1_000))
})
