import { describe, expect, test } from 'vitest'
import type { Connection, World } from '../../core/contracts/world.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { sleep } from '../node/growing-cluster.test-support.ts'
import { DelayedConnection } from './delayed-connection.ts'
import { LinkDelays } from './link-delays.ts'

/** What either end hears, and in which 10 ms. The server's end is delayed by 50 ms from the first frame on. */
async function heard(
  act: (world: World, client: Connection, server: Connection) => Promise<void>,
): Promise<string[]> {
  const simulation = new Simulation({ seed: 1 })
  const lines: string[] = []
  const listen = (end: string, connection: Connection): void => {
    const note = (what: string) => void lines.push(`${Math.floor(simulation.nowMs / 10) * 10} ${end} ${what}`)
    connection.handle({
      frame: (frame) => note(`${frame.byteLength} bytes`),
      closed: () => note('closed'),
      drained: () => note('drained'),
    })
  }
  simulation.process('host', async (world) => {
    let server: Connection | undefined
    await world.network.listen('host:1', (inner) =>
      inner.handle({
        frame: (first) => listen('server', (server = new DelayedConnection(world, inner, 50, first))),
        closed: () => {},
      }),
    )
    const client = await world.network.connect('host:1')
    listen('client', client)
    client.send(new Uint8Array(1))
    await sleep(world, 100)
    await act(world, client, server as Connection)
  })
  await simulation.runUntil(1_000)
  return lines
}

describe('a delayed connection', () => {
  test('delays each frame by itself, and the end after them', async () => {
    const lines = await heard(async (world, client) => {
      client.send(new Uint8Array(2))
      await sleep(world, 20)
      client.send(new Uint8Array(3))
      client.close()
    })
    expect(lines.filter((line) => line.includes('server'))).toEqual([
      '50 server 1 bytes',
      '150 server 2 bytes',
      '170 server 3 bytes',
      '170 server closed',
    ])
  })

  test('still delivers what was sent before it was closed', async () => {
    const lines = await heard(async (_, client, server) => {
      server.send(new Uint8Array(2))
      server.close()
      client.send(new Uint8Array(3))
    })
    expect(lines.slice(1)).toEqual(['100 server closed', '150 client 2 bytes', '150 client closed'])
  })

  test('counts frames on their way as queued, and says when they have left', async () => {
    const lines = await heard(async (_, __, server) => {
      for (let n = 0; n < 3; n++) server.send(new Uint8Array(30_000))
      expect(server.queuedBytes).toBe(90_000)
    })
    expect(lines.filter((line) => line.includes('drained'))).toEqual(['150 server drained'])
  })
})

describe('the delays of a drill', () => {
  test('hold in both directions, and only between regions', () => {
    const delays = new LinkDelays('--delays', 'eu:us=80ms, 0.3s')
    const pairs = [
      ['us', 'eu'],
      ['eu', 'us'],
      ['eu', 'asia'],
      ['eu', 'eu'],
      ['eu', undefined],
    ] as const
    expect(pairs.map(([a, b]) => delays.roundTripMs(a, b))).toEqual([80, 80, 300, 0, 0])
  })

  test.each([
    '',
    'eu:us',
    'eu=5ms',
    'eu:eu=5ms',
    'eu:=5ms',
    'eu:us=soon',
    '5s',
    '1ms,2ms',
    'a:b=1ms,b:a=2ms',
  ])("'%s' is refused", (text) => expect(() => new LinkDelays('--delays', text)).toThrow(/--delays/))
})
