// Several versions of one workflow in one program.
import { expect, test } from 'vitest'
import { z } from 'zod'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow, testWorkflow } from '../../programs/testing/workflows/index.ts'
import { deployBed } from './deploy-bed.test-support.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const id = '1'
const code = (step: string) => async (workflow: WorkflowContext) => {
  await workflow.step(step, () => {})
  await workflow.waitFor('go')
  return `${step} ${workflow.version}`
}
const [first, second] = [code('first'), code('second')]

test('a run ends on the version that began it', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(first)
      .start(null, { id: 'old' })
      .then(() => settle())
    await deploy(second, { version: 2, earlier: { 1: first } }).start(null, { id: 'delayed', delay: '1m' })
    await runs.start(null, { id: 'new' }).then(() => settle())
    deploy(code('third'), { version: 3, earlier: { 1: first, 2: second } })
    const results = ['old', 'new', 'delayed'].map((each) =>
      runs.signal(each, 'go').then(() => runs.result(each)),
    )
    expect(await Promise.all(results)).toEqual(['first 1', 'second 2', 'second 2'])
    expect((await runs.status('new')).version).toBe(2)
    await runs.restart('new')
    expect(await runs.result('new')).toBe('second 2')
  }))

test('a run that code without a version has started is of version 1, also if it has not begun', () =>
  simulate(async (app) => {
    const { runs, service, deploy } = deployBed(app)
    const starters = {
      code: deploy(first),
      bare: runs,
      typed: service.open('run', undefined, { schema: z.null() }),
    }
    for (const [name, starter] of Object.entries(starters))
      await starter.start(null, { id: name, delay: '1m' })
    deploy(second, { version: 2, earlier: { 1: first } })
    const results = Object.keys(starters).map((each) => runs.signal(each, 'go').then(() => runs.result(each)))
    expect(await Promise.all(results)).toEqual(['first 1', 'second 2', 'second 2'])
  }))

test('a parent can choose the version of its child', () =>
  simulate(async (app) => {
    const { service, deploy } = deployBed(app)
    const bill = service.open('bill', async (_, { cents }: { cents: number }) => cents, {
      schema: z.object({ cents: z.number() }),
      version: 2,
      earlier: { 1: async (_: unknown, { euros }: { euros: number }) => euros * 100 },
    })
    const parent = deploy(async (workflow) => [
      await workflow.child('old', bill, { euros: 3 } as never, { version: 1 }),
      await workflow.child('new', bill, { cents: 5 }),
    ])
    expect(await parent.run(null)).toEqual([300, 5])
  }))

test('a refused upgrade stays refused', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(second, { version: 2 }).start(null, { id })
    await settle()
    deploy(first, { version: 1 })
    await runs.signal(id, 'go').then(() => settle())
    await expect(runs.upgrade(id, { version: 1 })).rejects.toMatchObject({ code: 'conflict' })
    await runs.restart(id).then(() => settle(60_000))
    expect((await runs.status(id)).version).toBe(2)
  }))

test.each([
  ['a rollback', {}, 'needs version 2, but the code has 1. Deploy that version again'],
  ['a removed version', { version: 3 }, 'needs version 2, but the code has 3. Add its function to earlier'],
])('%s parks the run until its version is back', (_, options, reason) =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(second, { version: 2 })
      .start(null, { id })
      .then(() => settle())
    deploy(second, options)
    await runs.signal(id, 'go').then(() => settle())
    expect((await runs.status(id)).parked).toContain(reason)
    deploy(second, { version: 2 })
    expect(await runs.result(id)).toBe('second 2')
  }),
)

test('continueAsNew takes the newest version, whose schema checks the input', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    const old = async (workflow: WorkflowContext) => workflow.continueAsNew(await workflow.waitFor('go'))
    const schema = z.object({ tier: z.string().default('free') })
    for (const each of ['good', 'bad']) await deploy(old).start('any', { id: each })
    await settle()
    deploy(async (workflow, input) => [workflow.version, input], {
      version: 2,
      earlier: { 1: old },
      schema,
    } as object)
    await runs.signal('good', 'go', {})
    await runs.signal('bad', 'go', 7).then(() => settle())
    expect(await runs.result('good')).toEqual([2, { tier: 'free' }])
    expect((await runs.status('bad')).parked).toContain('the schema refuses the stored input')
  }))

test('an upgrade moves only a run that the version can replay', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    await deploy(first)
      .start(null, { id })
      .then(() => settle())
    deploy(second, { version: 3, earlier: { 2: first } })
    await expect(runs.upgrade(id)).rejects.toThrow('with version 3, the history has step "first"')
    expect(await runs.upgrade(id, { version: 2, dryRun: true })).toEqual({ from: 1, to: 2 })
    await settle()
    expect(await runs.status(id)).toMatchObject({ runState: 'parked' })
    await runs.upgrade(id, { version: 2 })
    await runs.signal(id, 'go')
    expect(await runs.result(id, { timeout: '2s' })).toBe('first 2')
    await expect(runs.upgrade(id)).rejects.toThrow('it has ended')
    await expect(runs.upgrade('2')).rejects.toMatchObject({ code: 'not-found' })
  }))

test('an upgrade waits for a running step, and does not repeat it', () =>
  simulate(async (app) => {
    const { runs, deploy, settle } = deployBed(app)
    let attempts = 0
    const slow = async (workflow: WorkflowContext) => {
      await workflow.step('slow', () => settle(10_000 * ++attempts))
      await workflow.waitFor('go')
    }
    await deploy(slow, { version: 1 })
      .start(null, { id })
      .then(() => settle())
    deploy(slow, { version: 2, earlier: { 1: slow } })
    expect([await runs.upgrade(id), attempts]).toEqual([{ from: 1, to: 2 }, 1])
  }))

test('versions work in testWorkflow and replayWorkflow', () =>
  testWorkflow(async ({ althing, sleep }) => {
    await althing.workflows.open('run', first).start(null, { id })
    await sleep('1s')
    const options = { version: 2, earlier: { 1: first } }
    const runs = althing.workflows.open('run', second, { ...options, replace: true })
    await replayWorkflow(second, await runs.history(id), options)
    await expect(replayWorkflow(second, await runs.history(id), { version: 2 })).rejects.toThrow(
      'needs version 1',
    )
    await expect(runs.upgrade(id)).rejects.toThrow('cannot upgrade')
  }))

test.each([
  [{ version: 0 }, 'version'],
  [{ version: '2' }, 'version'],
  [{ earlier: { 1: first } }, 'version'],
  [{ version: 2, earlier: { 2: first } }, 'below 2'],
  [{ version: 2, earlier: { v1: first } }, 'below 2'],
  [{ version: 2, earlier: { 1: 'first' } }, 'earlier.1'],
])('the options %j are refused', (options, text) =>
  simulate(async (app) => expect(() => deployBed(app).deploy(second, options as object)).toThrow(text)),
)
