import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { type Althing, open, type WorkflowContext } from '../../src/index.ts'
import { cachedRelease } from '../processes/support/previous-release.ts'

test("a worker of 0.6 does not begin the next run of a workflow that follows '0.7'", {
  tags: 'long',
}, async () => {
  const release = await cachedRelease('9cfd5c5f')
  if ('missing' in release) throw new Error(release.missing)
  const { Althing: Older } = (await import(pathToFileURL(release.entry).href)) as { Althing: typeof Althing }
  const options = { accept: ['durable'], logger: { log() {} } } as const
  await using althing = await open('memory:', { ...options, compatibility: '0.7' })
  const seenBy = new Set<string>()
  const code = (worker: string, hasBug: boolean) => async (workflow: WorkflowContext, month: number) => {
    seenBy.add(`${worker} ${workflow.id === 'control' ? 'control' : month}`)
    if (month === 2 && hasBug) throw new TypeError('no price')
    await workflow.step('charge', () => month)
    if (month === 2) return month
    await workflow.waitFor('due')
    return await workflow.continueAsNew(2)
  }
  const ids = Array.from({ length: 20 }, (_, i) => String(i))
  const flow = althing.workflows.open('subscription', code('new', true), { concurrency: 1 })
  for (const id of ids) await flow.start(1, { id })
  const statuses = () => Promise.all(ids.map((id) => flow.status(id)))
  const wait = { timeout: 120_000 }
  await expect.poll(async () => (await statuses()).every(({ steps }) => steps.length === 2), wait).toBe(true)

  const older = new Older(althing.raw, althing.world, { ...options, compatibility: '0.6' })
  const beside = older.workflows.open('subscription', code('old', true))
  for (const id of ids) await flow.signal(id, 'due')
  const hasStopped = async () => (await statuses()).every(({ parked, endMs }) => parked ?? endMs)
  await expect.poll(hasStopped, wait).toBe(true)
  await flow.close()
  await expect(beside.run(2, { id: 'control' })).rejects.toThrow('no price')
  expect([...seenBy].sort()).toEqual(['new 1', 'new 2', 'old control'])

  althing.workflows.open('subscription', code('new', false))
  expect(await Promise.all(ids.map((id) => flow.result(id)))).toEqual(ids.map(() => 2))
  await older.workflows.close()
})
