// Each warning comes once in a process, so this file has a process of its own.
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { z } from 'zod'
import { Queue, Worker } from '../../src/interop/bullmq/index.ts'
import { messageType } from '../../src/core/messages/types/message-type.ts'
import { type Althing, open } from '../../src/index.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'

type Use = (althing: Althing) => unknown

const date = new Date(0)

afterAll(removeScratchFolders)

async function warningsOf(use: Use, isFaked = true): Promise<string> {
  const emit = vi.spyOn(process, 'emitWarning').mockReturnValue().mockClear()
  onTestFinished(() => void vi.useRealTimers())
  if (isFaked) vi.useFakeTimers()
  await using althing = await open('memory:')
  await use(althing)
  if (isFaked) await vi.advanceTimersByTimeAsync(1_000)
  return emit.mock.calls.map(([text]) => String(text)).join('\n')
}

test.each<[string, Use]>([
  ['afterAny', ({ queues }) => queues.open('q').add(1, { afterAny: true })],
  ['timeZone', ({ queues }) => queues.open('q').repeat('r', 1, { every: '1h', timeZone: 'UTC' })],
  ['commitEvery', ({ topics }) => topics.open('t').consume('g', { commit: 'manual', commitEvery: '1s' })],
  ['score', ({ compute }) => compute.work({ tasks: { run() {} }, schedules: false, score: () => 0 })],
  ['stalledInterval', (connection) => new Worker('q', null, { connection, stalledInterval: 5 }).close()],
  ['connectTimeout', () => new Queue('q', { connection: { url: 'memory:', connectTimeout: 5 } }).close()],
])('%s warns where it has no effect', async (name, use) => {
  expect(await warningsOf(use)).toContain(`the option ${name} has no effect`)
})

test("a cluster's options warn on another engine", async () => {
  const options = { clusterId: 'a', region: 'b', mustExist: true, awaitStore: false }
  const text = await warningsOf(
    async () => (await open(`file:${scratchFolder('warnings')}`, options)).close(),
    false,
  )
  expect(text.match(/(?<=option )\w+/g)).toEqual(Object.keys(options))
})

test.each<[string, Use]>([
  ['a date', ({ queues }) => queues.open('q').add({ kept: date })],
  [
    'a date that a schema restores',
    () => messageType('t', { schema: z.object({ typed: z.coerce.date() }) }).encode({ typed: date }),
  ],
])('%s gets no warning', async (_, use) => {
  expect(await warningsOf(use)).toBe('')
})
