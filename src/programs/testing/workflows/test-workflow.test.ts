import { expect, onTestFinished, test } from 'vitest'
import { testWorkflow } from './test-workflow.ts'

/** Makes each turn of the event loop outlast the workflows' shortest timers. */
function slowDown(): void {
  const stall = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 25)
    next = setImmediate(stall)
  }
  let next = setImmediate(stall)
  onTestFinished(() => clearImmediate(next))
}

test("a slow machine does not move a test's clock", () =>
  testWorkflow(async ({ althing, now }) => {
    const startMs = now()
    const flow = althing.workflows.open('flow', async (workflow) => {
      await workflow.step('read', async () => void (await althing.store.get('price')))
      return await workflow.waitFor('never', { timeout: 0 }).catch(() => workflow.now())
    })
    slowDown()
    expect(await flow.run(null)).toBe(startMs)
  }))
