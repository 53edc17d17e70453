import { expect, test } from 'vitest'
import { failureOf, simulate } from '../../../core/block/test-bed.test-support.ts'
import { ComputeService } from '../compute-service.ts'
import { worldMachine } from '../workers/world-machine.ts'
import { fileSplits } from './job-input.ts'
import { serveChunks } from './chunk-transport.ts'

const invalid = (field: string) => ({ code: 'invalid-argument', message: expect.stringContaining(field) })

test('a job that is refused keeps nothing open', () =>
  simulate(async (app) => {
    let open = 0
    const compute = new ComputeService({
      ...app,
      openMachine: async (options) => {
        open++
        return { ...worldMachine(app.world, options), close: async () => void open-- }
      },
    })
    const run = (partitions: number, bytes: number) =>
      failureOf(
        compute
          .mapReduce('job', { input: [], partitions, params: 'x'.repeat(bytes) })
          .then((set) => set.close()),
      )
    expect([await run(1, 2), await run(257, 2), await run(1, 65_537)]).toMatchObject([
      undefined,
      invalid('partitions'),
      { code: 'too-large' },
    ])
    expect(open).toBe(0)
  }))

test('too many map tasks are refused before they are made', async () => {
  const splits = fileSplits({ list: async (path) => [{ path, bytes: 1e12 }], async *read() {} }, ['a'], 1)
  expect(await failureOf(splits)).toMatchObject(invalid('splitSize'))
})

test('a worker answers a request for data that is no text with "none"', async () => {
  const answer = await new Promise((send) => {
    const handle = ({ frame }: { frame(bytes: Uint8Array): void }) => frame(Uint8Array.of(0xff))
    serveChunks({ handle, send, queuedBytes: 0 } as never, async () => undefined)
  })
  expect(answer).toEqual(Uint8Array.of(0))
})
