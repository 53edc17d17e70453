import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { createDeferred } from '../../core/base/deferred.ts'
import { open } from '../althing.ts'

async function opened() {
  const althing = await open('memory:', { compatibility: '0.6', logger: { log() {} } })
  onTestFinished(() => althing.close())
  return althing.workflows
}

test('a call after a timer, beside a running step, is no nested call, and a replay waits for it', async () => {
  const [workflows, late] = [await opened(), createDeferred<void>()]
  let lateRuns = 0
  const runs = workflows.open('run', async (workflow) => {
    const work = async ({ attempt }: { attempt: number }) => {
      await late.promise
      if (attempt === 1) throw new Error('try again')
      return 'slow'
    }
    const slow = workflow.step('slow', work, { backoff: { first: 200 } })
    await sleep(30)
    return [await workflow.step('late', () => (late.resolve(), ++lateRuns)), await slow]
  })
  expect(await runs.run(null)).toEqual([1, 'slow'])
})

test('a replay waits for a call after a timer, and parks the run at once if a deploy has removed it', async () => {
  const workflows = await opened()
  const define = (hasLateCall: boolean) =>
    workflows.open(
      'run',
      async (workflow) => {
        await workflow.step('first', () => 1)
        if (hasLateCall) await sleep(20).then(() => workflow.step('late', () => 2))
        workflow.setState('waiting')
        return await workflow.waitFor('go')
      },
      { concurrency: 1, replace: true },
    )
  const runs = define(true)
  for (const id of ['kept', 'changed']) {
    await runs.start(null, { id })
    await expect.poll(() => runs.state(id)).toBe('waiting')
  }
  await runs.signal('kept', 'go', 3)
  expect(await runs.result('kept')).toBe(3)

  await define(false).signal('changed', 'go')
  await expect
    .poll(async () => (await runs.status('changed')).parked, { timeout: 20_000 })
    .toContain('the history has step "late"')
})

test('a nested call names its own step, whatever runs beside it', async () => {
  const [workflows, never] = [await opened(), createDeferred<void>()]
  const runs = workflows.open('run', (workflow) =>
    Promise.all([
      workflow.step('beside', () => never.promise),
      workflow.step('outer', async () => {
        await sleep(5)
        try {
          return await workflow.step('inner', () => 1)
        } finally {
          never.resolve()
        }
      }),
    ]),
  )
  const { id } = await runs.start(null)
  await expect
    .poll(async () => (await runs.status(id)).parked)
    .toContain('"inner" was called inside step "outer",')
})
