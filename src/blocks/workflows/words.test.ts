import { describe, expect, test, vi } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../programs/testing/workflows/index.ts'
import { actionsText } from './operations/format-runs.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

async function pay(workflow: WorkflowContext): Promise<void> {
  await workflow.waitFor('go')
  const charge = () => Promise.reject(new Error('declined'))
  await workflow.step('charge', charge, { attempts: 2, compensate() {} }).catch(() => {})
}

describe('a workflow is called a workflow', () => {
  test('in every result', () =>
    simulate(async (app) => {
      const service = new TransactionService(app)
      const flow = service.open('pay', pay)
      await flow.start(null, { id: 'a' })
      await sleep(app.world, 1_000)
      const shown = [
        await flow.status('a'),
        await flow.history('a'),
        ...(await service.search()).runs,
        ...(await service.unfinished()).runs,
      ]
      expect(shown.map(({ kind }) => kind)).toEqual(Array(4).fill('workflow'))
      await replayWorkflow(pay, await flow.history('a'))
      await flow.terminate('a')
      expect(actionsText(await flow.status('a'))).toBe('resume')

      const trip = service.choreography('trip', ['book'])
      expect((await trip.status((await trip.start(null)).id)).kind).toBe('choreography')
    }))

  test('in its logs', () =>
    simulate(async (app) => {
      const log = vi.spyOn(app.world.logger, 'log')
      const flow = new TransactionService(app).open('pay', pay)
      await flow.start(null, { id: 'a' })
      await flow.signal('a', 'go', null)
      await flow.result('a')
      const lines = log.mock.calls.filter(([, , fields]) => fields?.['id'] !== undefined)
      expect(lines.map(([, message]) => message)).toContainEqual(expect.stringContaining('manual check'))
      expect(lines.length).toBeGreaterThan(1)
      for (const [, , fields] of lines)
        expect(Object.entries(fields ?? {}).filter(([, value]) => value === 'pay')).toEqual([
          ['workflow', 'pay'],
        ])
    }))
})
