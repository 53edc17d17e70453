import type { Workflow } from '../../workflows/api/workflow.ts'
import type { TransactionService } from '../transaction-service.ts'

export const creditsPrefix = '/credits/'

/**
 * A workflow for the simulation, which counts each signal in the store through a child workflow. It ends whenever it
 * is idle, so that signals race with its end. Its results are large, so that its history needs pages.
 */
export function defineTally(service: TransactionService): Workflow {
  const credit = service.open('credit', (workflow, key: string) =>
    workflow.transaction('count', async (data) => {
      data.put(creditsPrefix + key, ((await data.get<number>(creditsPrefix + key)) ?? 0) + 1)
      return key.padEnd(1_000)
    }),
  )
  return service.open('tally', async (workflow) => {
    for (let credits = 0; credits < 3; credits++) {
      const key = await workflow.waitFor<string>('credit', { timeout: 100 }).catch(() => undefined)
      if (key === undefined) return
      await workflow.child('credit', credit, key)
    }
    await workflow.continueAsNew()
  })
}
