import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { open } from '../althing.ts'

async function opened() {
  const althing = await open('memory:', { logger: { log() {} } })
  onTestFinished(() => althing.close())
  return althing.workflows
}

test('a call after a timer, beside a running step, is no nested call, and a replay waits for it', async () => {
  const [workflows, begun, late] = [
    await opened(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ]
  let lateRuns = 0
  const runs = workflows.open('run', async (workflow) => {
    const work = async ({ attempt }: { attempt: number }) => {
      begun.resolve()
      await late.promise
      if (attempt === 1) throw new Error('try again')
      return 'slow'
    }
    const slow = workflow.step('slow', work, { backoff: { first: 200 } })
    // Under load, the timer alone could fire before the step has begun.
    await begun.promise
    await sleep(30)
    return [await workflow.step('late', () => (late.resolve(), ++lateRuns)), await slow]
  })
  expect(await runs.run(null)).toEqual([1, 'slow'])
})

test('a replay waits for a call after a timer', async () => {
  const workflows = await opened()
  const runs = workflows.open('run', async (workflow) => {
    await workflow.step('first', () => 1)
    await sleep(20).then(() => workflow.step('late', () => 2))
    workflow.setState('waiting')
    return await workflow.waitFor('go')
  })
  await runs.start(null, { id: 'a' })
  await expect.poll(() => runs.state('a')).toBe('waiting')
  await runs.signal('a', 'go', 3)
  expect(await runs.result('a')).toBe(3)
})

test('a nested call names its own step, whatever runs beside it', async () => {
  const [workflows, never] = [await opened(), Promise.withResolvers<void>()]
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

test('a nested call is refused after the point of no return too', async () => {
  let innerRuns = 0
  const runs = (await opened()).open('run', async (workflow) => {
    await workflow.pointOfNoReturn()
    await workflow.step('outer', () => workflow.step('inner', () => ++innerRuns))
  })
  const { id } = await runs.start(null)
  await expect
    .poll(async () => (await runs.status(id)).parked)
    .toContain('"inner" was called inside step "outer",')
  expect(innerRuns).toBe(0)
})
