import { expect, test } from 'vitest'
import { type Bed, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { ChunkClient, serveChunks } from './chunk-transport.ts'

const chunk = Uint8Array.of(1, 2, 3)

function serve(bed: Bed, delayMs: number): Promise<string> {
  return new Promise((resolve) => {
    bed.spawn('worker', async ({ world }) => {
      const read = () => sleep(world, delayMs).then(() => chunk)
      resolve((await world.network.listen('worker:0', (connection) => serveChunks(connection, read))).address)
    })
  })
}

test('silently dropped connections cost one short wait in all', () =>
  simulate(async ({ world }, bed) => {
    const address = await serve(bed, 1)
    const client = new ChunkClient(world.network, world.timers)
    const names = ['a/0', 'a/1', 'a/2', 'a/3']
    await Promise.all(names.map((name) => client.ask(address, name)))
    expect(bed.simulation.network.breakConnections('app', 'worker', 2_000_000)).toBe(4)
    const startMs = world.clock.monotonicMs()
    for (const name of names) expect(await client.ask(address, name)).toEqual(chunk)
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(3_000)
  }))

test.each([
  [14_000, chunk],
  [20_000, undefined],
])('a worker has 15 s to answer: %i ms', (delayMs, expected) =>
  simulate(async ({ world }, bed) => {
    const address = await serve(bed, delayMs)
    expect(await new ChunkClient(world.network, world.timers).ask(address, 'a/0')).toEqual(expected)
  }),
)
