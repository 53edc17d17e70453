import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { type Althing, open, type WorkflowContext } from '../../src/index.ts'
import { cachedRelease } from '../processes/support/previous-release.ts'

const wait = { timeout: 60_000 }

test("a worker of 0.6 does not begin the next run of one that follows '0.7'", { tags: 'long' }, async () => {
  const release = await cachedRelease('9cfd5c5f')
  if ('missing' in release) throw new Error(release.missing)
  const { Althing: Older } = (await import(pathToFileURL(release.entry).href)) as { Althing: typeof Althing }
  await using althing = await open('memory:', { accept: ['durable'], compatibility: '0.7' })
  const flow = althing.workflows.open<number, number>('subscription', async (workflow, month) => {
    // This worker takes no further job.
    await workflow.step('charge', () => void flow.close())
    return await workflow.continueAsNew(month + 1)
  })
  await flow.start(1, { id: 'ada' })
  await expect.poll(async () => (await flow.history('ada')).run, wait).toBe(2)

  const logged: string[] = []
  const logger = { log: (_: string, message: string) => void logged.push(message) }
  const older = new Older(
    althing.raw,
    { ...althing.world, logger },
    { accept: ['durable'], compatibility: '0.6' },
  )
  const beside = older.workflows.open('subscription', () => Promise.reject(new TypeError('no price')))
  await expect(beside.run(2, { id: 'its own' })).rejects.toThrow('no price')
  await expect.poll(() => logged.join(), wait).toContain("compatibility '0.7'; leaving it")
  await older.workflows.close()

  althing.workflows.open('subscription', async (_: WorkflowContext, month: number) => month)
  expect(await flow.result('ada')).toBe(2)
})
