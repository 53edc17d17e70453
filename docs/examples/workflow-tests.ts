import assert from 'node:assert'
import { replayWorkflow, testWorkflow } from 'althing/testing/workflows'
import type { WorkflowContext, WorkflowHistory } from 'althing/workflows'
import { approvalOf } from './workflows/approval.ts'
import './workflows/later.ts'
import './workflows/order.ts'
import './workflows/refund.ts'
import { payOne, payrollOf } from './workflows/fan-out.ts'
import { subscriptionOf } from './workflows/subscription.ts'

await testWorkflow(
  async ({ althing, sleep }) => {
    const charges = new Set<string>()
    const billing = { charge: (_: string, key: string) => void charges.add(key) }
    const subscription = althing.workflows.open('subscription', subscriptionOf(billing))
    await subscription.start(1, { id: 'ada' })
    await sleep('75d')
    await subscription.signal('ada', 'cancel')
    assert.equal(await subscription.result('ada'), 3)
    assert.equal(charges.size, 3)
  },
  { crashes: true },
)

const histories: WorkflowHistory[] = []
const approval = approvalOf({ send: (text) => console.log(text) })
await testWorkflow(async ({ althing, sleep }) => {
  const leave = althing.workflows.open('leave', approval)
  await leave.start('a week off', { id: '7' })
  await sleep('3d')
  histories.push(await leave.history('7'))
  await leave.signal('7', 'decision', true)
  console.log(await leave.result('7'))
})

async function nextRelease(workflow: WorkflowContext, request: string): Promise<boolean> {
  if (workflow.patched('budget')) await workflow.step('check budget', () => true)
  return await approval(workflow, request)
}

await replayWorkflow(nextRelease, histories)

await testWorkflow(async ({ althing: { workflows } }) => {
  const payroll = workflows.open('payroll', payrollOf(workflows.open('payment', payOne)))
  console.log(await payroll.run(1_000))
})
