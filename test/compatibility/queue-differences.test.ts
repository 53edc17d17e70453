import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { failureOf } from '../../src/core/block/test-bed.test-support.ts'
import { open } from '../../src/index.ts'

const releases = [
  { compatibility: '0.1', order: ['a', 'b', 'c'], beyond: 'overloaded', oldest: 'aborted' },
  { compatibility: '0.2', order: ['c', 'a', 'b'], beyond: undefined, oldest: 'not-found' },
] as const
const jobsOf = (length: number) => Array.from({ length }, () => ({ data: 0 }))
const codeOf = async (call: Promise<unknown>) =>
  ((await failureOf(call)) as { code: string } | undefined)?.code

test.for(releases)(
  'queues list, fill and purge as in $compatibility',
  async ({ compatibility, order, beyond, oldest }) => {
    await using althing = await open('memory:', { compatibility })
    const { overview } = althing.queues
    const queue = althing.queues.open('q', { waitTimeout: 0 })
    await queue.addMany(['c', 'a', 'b'].map((id) => ({ id, data: 0 })))
    const first = await overview.jobs('q', { limit: 2 })
    const last = await overview.jobs('q', { limit: 2, cursor: first.cursor })
    expect([[...first.jobs, ...last.jobs].map(({ id }) => id), last.cursor]).toEqual([order, undefined])
    const [job] = await queue.addMany(jobsOf(1_010))
    expect(await overview.purge('q', { state: 'waiting' })).toHaveLength(1_013)
    expect(await codeOf(queue.result(job?.id ?? ''))).toBe(oldest)
    expect(await codeOf(queue.addMany(jobsOf(10_001)))).toBe(beyond)
  },
)

test('a queue that was stored while two versions shared it keeps its jobs and their order', async () => {
  await using althing = await open('memory:')
  const stored = JSON.parse(
    readFileSync(new URL('testdata/shared-queue.json', import.meta.url), 'utf8'),
  ) as Record<string, string>
  for (const [key, text] of Object.entries(stored))
    await althing.raw.txn({ then: [{ op: 'put', key, value: Buffer.from(text) }] })
  expect(await althing.queues.overview.list()).toMatchObject([{ isPaused: true, workers: 0 }])
  const queue = althing.queues.open<string>('q', { perKey: { concurrency: 1 } })
  const ran: string[] = []
  queue.process(({ data, attempt }) => ran.push(`${data} ${attempt}`))
  await queue.resume()
  await queue.drained()
  expect(ran).toEqual(['lent 2', 'shared 1', 'unmoved 1'])
})
