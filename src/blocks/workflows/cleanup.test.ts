// Cleanup runs at every ending, and what could not run is listed.
import { describe, expect, test } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { deployBed } from './deploy-bed.test-support.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const id = '1'
const skipped = (...names: string[]) => names.map((name) => ({ name, reason: 'skipped-cleanup' }))

const access = (done: string[]) => async (workflow: WorkflowContext, isLast: boolean) => {
  if (isLast) return
  workflow.defer('revoke', () => done.push('revoke'))
  await workflow.step('grant', () => void done.push('grant'))
  workflow.defer('log out', () => done.push('log out'))
  const ending = await workflow.waitFor('end')
  if (ending === 'error') throw reject('no')
  if (ending === 'continue') await workflow.continueAsNew(true)
}

describe('defer', () => {
  test.each(['return', 'error', 'continue', 'cancel', 'timeout'])(
    'runs at the ending %s, through a crash at every commit',
    (ending) =>
      testWorkflow(
        async ({ althing, sleep }) => {
          const done: string[] = []
          const runs = althing.workflows.open('access', access(done))
          await runs.start(false, { id, timeout: '1h' })
          await sleep('10m')
          if (ending === 'cancel') await runs.cancel(id)
          else if (ending !== 'timeout') await runs.signal(id, 'end', ending)
          await sleep('2h')
          expect([...new Set(done)]).toEqual(['grant', 'log out', 'revoke'])
          const { endMs, unresolved = [] } = await runs.status(id)
          expect([typeof endMs, unresolved.filter(({ name }) => name !== 'grant')]).toEqual(['number', []])
        },
        { crashes: true },
      ),
  )

  test('is listed by terminate, and not run for a run that never began', () =>
    simulate(async (app) => {
      const { runs, deploy, settle } = deployBed(app)
      const done: string[] = []
      await deploy(access(done)).start(false, { id })
      await runs.start(false, { id: 'later', delay: '1h' })
      await settle()
      expect((await runs.status(id)).steps[0]).toMatchObject({ name: 'revoke', state: 'deferred' })
      await Promise.all([runs.terminate(id), runs.cancel('later')]).then(() => settle())
      expect(done).toEqual(['grant'])
      expect((await runs.status(id)).unresolved).toEqual(expect.arrayContaining(skipped('revoke', 'log out')))
    }))

  test('after a step runs although a cancellation came during that step', () =>
    simulate(async (app) => {
      const { runs, deploy, settle } = deployBed(app)
      const done: string[] = []
      await deploy(async (workflow) => {
        const lease = await workflow.step('lease', () => settle(5_000).then(() => 'vm-7'))
        workflow.defer('release', () => done.push(lease))
        await workflow.waitFor('end')
      }).start(null, { id })
      await settle(1_000)
      await runs.cancel(id).then(() => settle(20_000))
      expect(done).toEqual(['vm-7'])
    }))

  test('keeps the run open until it succeeds', () =>
    simulate(async (app) => {
      const { runs, deploy, settle, stateOf } = deployBed(app)
      let isDown = true
      const revoke = () => (isDown ? Promise.reject(reject('forbidden')) : undefined)
      await deploy(async (workflow) => (workflow.defer('revoke', revoke), 7)).start(null, { id })
      await settle()
      expect([await stateOf(), (await runs.status(id)).parked]).toEqual(['parked', 'revoke: forbidden'])
      isDown = false
      await runs.retry(id)
      expect([await runs.result(id), (await runs.status(id)).steps[0]?.state]).toEqual([7, 'done'])
    }))

  test('that has run makes a resume ask about the other steps, and runs again', () =>
    simulate(async (app) => {
      const { runs, deploy, settle } = deployBed(app)
      const done: string[] = []
      await deploy(access(done))
        .start(false, { id })
        .then(() => settle())
      await runs.cancel(id).then(() => settle())
      await expect(runs.restart(id, { step: 'grant' })).rejects.toThrow('has run its cleanup')
      expect(await runs.resume(id, { dryRun: true })).toMatchObject({ undecided: ['grant'] })
      await runs.resume(id, { repeat: ['grant'] })
      await runs.signal(id, 'end')
      await runs.result(id)
      expect(done).toEqual(['grant', 'log out', 'revoke', 'grant', 'log out', 'revoke'])
    }))
})

const step = (workflow: WorkflowContext, name: string) => workflow.step(name, () => ({ ok: true }))
async function within(workflow: WorkflowContext, work: () => Promise<unknown>, cleanup = 'revoke') {
  try {
    await work()
  } finally {
    await step(workflow, cleanup)
  }
}

const shapes: [
  string,
  (workflow: WorkflowContext, slow: () => Promise<void>) => Promise<unknown>,
  string[],
][] = [
  ['a finally block in a helper', (workflow) => within(workflow, () => workflow.waitFor('end')), ['revoke']],
  [
    'nested blocks',
    (workflow) => within(workflow, () => within(workflow, () => workflow.waitFor('end'), 'inner')),
    ['inner', 'revoke'],
  ],
  [
    'a block around a running step',
    (workflow, slow) => within(workflow, () => workflow.step('work', slow)),
    ['revoke'],
  ],
  [
    'a block around a catch',
    (workflow) => within(workflow, () => workflow.waitFor('end').catch(() => step(workflow, 'other'))),
    ['revoke'],
  ],
  [
    'blocks in two branches',
    (workflow) =>
      Promise.all(['a', 'b'].map((name) => within(workflow, () => workflow.waitFor(`end ${name}`), name))),
    ['a', 'b'],
  ],
  [
    'a block that reads its result',
    async (workflow) => {
      try {
        await workflow.waitFor('end')
      } finally {
        workflow.setState((await step(workflow, 'revoke')).ok)
      }
    },
    ['revoke'],
  ],
  ['no block', (workflow) => workflow.waitFor('end').then(() => step(workflow, 'ship')), []],
  [
    'a step after a running one',
    (workflow, slow) => workflow.step('work', slow).then(() => step(workflow, 'ship')),
    [],
  ],
  [
    'a catch that goes on',
    async (workflow) =>
      (await workflow.waitFor<{ ok: boolean }>('end').catch(() => step(workflow, 'other'))).ok,
    [],
  ],
  [
    'a loop of reminders',
    async (workflow) => {
      for (;;) await workflow.waitFor('end', { timeout: '1d' }).catch(() => step(workflow, 'remind'))
    },
    [],
  ],
]

describe.each(['cancel', 'timeout', 'terminate'] as const)('a stop by %s', (stop) => {
  test.each(shapes)('lists the cleanup of %s', (_, shape, expected) =>
    simulate(async (app) => {
      const { runs, service, deploy, settle } = deployBed(app)
      await deploy(async (workflow, _input) => {
        await step(workflow, 'grant')
        await shape(workflow, () => settle(6_000))
      }).start(null, { id, timeout: stop === 'timeout' ? '3s' : '1h' })
      await settle()
      if (stop !== 'timeout') await runs[stop](id)
      await settle(20_000)
      const { unresolved = [] } = await runs.status(id)
      expect(unresolved.filter(({ reason }) => reason === 'skipped-cleanup')).toEqual(skipped(...expected))
      if (expected.length > 0) expect((await service.search({ state: 'unresolved' })).runs).toHaveLength(1)
    }),
  )
})
