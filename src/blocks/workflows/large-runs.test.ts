// What a run does, and what it tells its operator, when it outgrows a limit.
import { expect, test } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../programs/testing/workflows/index.ts'
import { deployBed } from './deploy-bed.test-support.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import { maxSteps, tooManySteps } from './engine/replay.ts'
import type { RunRecord } from './model/run-record.ts'

const id = '1'

test('a state that is too large fails its reader, while the run goes on', async () => {
  const body = (more: number) => async (workflow: WorkflowContext) => {
    for (const chars of [200_000, 300_000 + more, 300_001 + more, 1]) {
      workflow.setState('x'.repeat(chars))
      await workflow.waitFor('next')
    }
  }
  const history = await simulate(async (app) => {
    const { runs, deploy, settle, lines } = deployBed(app)
    const next = () => runs.signal(id, 'next').then(() => settle())
    await deploy(body(0)).start(null, { id })
    await settle()
    expect(await runs.state(id)).toHaveLength(200_000)
    await next()
    await expect(runs.state(id)).rejects.toMatchObject({
      code: 'too-large',
      message: expect.stringContaining('300002 bytes as JSON, but may have at most 262144'),
    })
    const history = await runs.history(id)
    deploy(body(5))
    await next().then(next)
    expect([await runs.state(id), lines]).toEqual(['x', [expect.stringContaining('too large to be read')]])
    return history
  })
  await replayWorkflow(body(0), JSON.parse(JSON.stringify(history)))
})

test.each([
  ['child', 'group them'],
  ['step', 'use continueAsNew or child workflows'],
])('the advice at the limit of steps fits a run whose steps are of the kind %s', (kind, advice) => {
  const steps = Array.from({ length: maxSteps }, () => ({ kind }))
  expect(tooManySteps({ steps } as RunRecord).message).toContain(advice)
})

test('a termination logs one warning for all its children', () =>
  simulate(async (app) => {
    const { runs, service, deploy, settle, lines } = deployBed(app)
    const pledges = service.open('pledge', async (workflow) => {
      await workflow.step('reserve', () => {}, { compensate: () => {} })
      try {
        await workflow.waitFor('never')
      } finally {
        await workflow.step('close', () => {})
      }
    })
    await deploy((workflow) =>
      Promise.all(Array.from({ length: 20 }, (_, i) => workflow.child(`pledge ${i}`, pledges, null))),
    ).start(null, { id })
    await settle().then(() => runs.terminate(id))
    await settle()
    expect(lines).toEqual([expect.stringContaining('pledge 19'), expect.stringContaining('"children":20')])
    expect((await service.search({ name: 'pledge', state: 'unresolved' })).runs).toHaveLength(20)
  }))
