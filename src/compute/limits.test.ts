import { expect, test } from 'vitest'
import { failureOf, simulate } from '../coordination/test-bed.test-support.ts'
import { ComputeService } from './compute-service.ts'
import { fileSplits } from './map-reduce/job-input.ts'
import { serveChunks } from './map-reduce/shelf-link.ts'
import { worldMachine } from './workers/world-machine.ts'

const tooLarge = { code: 'too-large' }
const invalid = (field: string) => ({ code: 'invalid-argument', message: expect.stringContaining(field) })
/** A text that has so many bytes as JSON. */
const json = (bytes: number): string => 'x'.repeat(bytes - 2)

test('inputs, results and checkpoints have up to 512 KiB', () =>
  simulate(async (app) => {
    const most = 512 * 1024
    const compute = new ComputeService(app)
    await compute.work({ tasks: { json, echo: (input: string) => input } })
    expect(await compute.run('echo', json(most))).toHaveLength(most - 2)
    expect(await failureOf(compute.submit('echo', json(most + 1)))).toMatchObject(tooLarge)
    expect(await failureOf(compute.run('json', most + 1, { attempts: 1 }))).toMatchObject({
      code: 'failed',
      message: expect.stringContaining(`at most ${most}`),
    })
    const checkpoint = await compute.checkpoint('import')
    await checkpoint.save(json(most))
    expect(await failureOf(checkpoint.save(json(most + 1)))).toMatchObject(tooLarge)
  }))

test('a service has up to 1,000 instances, and an input of up to 64 KiB', () =>
  simulate(async (app) => {
    const compute = new ComputeService(app)
    const deploy = (instances: number, bytes: number) =>
      failureOf(compute.deploy('web', 'serve', { instances, input: json(bytes) }))
    expect([await deploy(1_000, 65_536), await deploy(1_001, 2), await deploy(1, 65_537)]).toMatchObject([
      undefined,
      invalid('instances'),
      tooLarge,
    ])
  }))

test('a job has up to 256 partitions and 64 KiB of params, and one that is refused keeps nothing open', () =>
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
        compute.mapReduce('job', { input: [], partitions, params: json(bytes) }).then((set) => set.close()),
      )
    expect([await run(256, 65_536), await run(257, 2), await run(1, 65_537)]).toMatchObject([
      undefined,
      invalid('partitions'),
      tooLarge,
    ])
    expect(open).toBe(0)
  }))

test('a job has up to 2,000 map tasks, and more are refused before they are made', async () => {
  const splitsOf = (bytes: number) =>
    fileSplits({ list: async (path) => [{ path, bytes }], async *read() {} }, ['a'], 1)
  expect(await splitsOf(2_000)).toHaveLength(2_000)
  for (const bytes of [2_001, 1e12])
    expect(await failureOf(splitsOf(bytes))).toMatchObject(invalid('splitSize'))
})

test('a worker answers a request for data that is no text with "none"', async () => {
  const answer = await new Promise((send) => {
    const handle = ({ frame }: { frame(bytes: Uint8Array): void }) => frame(Uint8Array.of(0xff))
    serveChunks({ handle, send, queuedBytes: 0 } as never, async () => undefined)
  })
  expect(answer).toEqual(Uint8Array.of(0))
})
