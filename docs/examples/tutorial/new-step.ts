// The lines that the tutorial adds to the starter's workflow. test/installed/tutorial.test.ts pastes and runs them.
import type { WorkflowContext } from 'althing/workflows'

export async function unguarded(workflow: WorkflowContext, order: { id: string }): Promise<void> {
  await workflow.step('confirm', () => console.log(`confirmed order ${order.id}`))
}

export async function guarded(workflow: WorkflowContext, order: { id: string }): Promise<void> {
  if (workflow.patched('confirm'))
    await workflow.step('confirm', () => console.log(`confirmed order ${order.id}`))
}
