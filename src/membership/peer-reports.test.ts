// Bugs that users reported of memberlist and of products built on it.
import { expect, test } from 'vitest'
import { createDeferred } from '../base/deferred.ts'
import { eventually, settle, simulate, sleep, type TestBed } from '../coordination/test-bed.test-support.ts'
import { createNodeWorld } from '../world/node-world.ts'
import { Membership } from './membership.ts'
import { openDatagramTransport } from './membership-transport.ts'

function joined(bed: TestBed, host: string, id = host): Promise<Membership> {
  const member = createDeferred<Membership>()
  bed.spawn(host, async ({ world }) => {
    const transport = await openDatagramTransport(world, { listen: `${host}:7946`, isInsecure: true })
    const membership = new Membership({ world, transport }, { id })
    await membership.join(['a:7946'])
    member.resolve(membership)
  })
  return member.promise
}

// memberlist#215
test('the goodbye leaves a real socket before it closes', async () => {
  const world = createNodeWorld({ dataFolder: '.' })
  const member = async (id: string) => {
    const transport = await openDatagramTransport(world, { listen: '127.0.0.1:0' })
    return new Membership({ world, transport }, { id, probeInterval: '1m' })
  }
  await using a = await member('a')
  await using b = await member('b')
  await b.join([a.self.address], { timeout: '1m' })
  await expect.poll(() => a.member('b'), { timeout: 30_000 }).toBeDefined()
  await b.leave()
  await expect.poll(() => a.member('b')?.state, { timeout: 30_000 }).toBe('left')
}, 120_000)

// memberlist#217
test('a member may exit right after leaving, and its id can join again from another address', () =>
  simulate(async ({ world }, bed) => {
    const [a, b] = [await joined(bed, 'a'), await joined(bed, 'b')]
    await settle(world)
    await b.leave()
    await expect(b.join(['a:7946'])).rejects.toMatchObject({ code: 'closed' })
    bed.process('b').crash()
    await settle(world)
    expect(a.member('b')?.state).toBe('left')
    await joined(bed, 'c', 'b')
    await eventually(world, () =>
      expect(a.live().map(({ address }) => address)).toEqual(['a:7946', 'c:7946']),
    )
  }))

// memberlist#222, memberlist#229
test('a member that was left alone finds the other after a long outage, and after its restart', () =>
  simulate(async ({ world }, bed) => {
    const [a, b] = [await joined(bed, 'a'), await joined(bed, 'b')]
    const heal = bed.isolate('b')
    await sleep(world, 120_000)
    expect([a.live().length, b.live().length]).toEqual([1, 1])
    heal()
    await eventually(world, () => expect([a.live().length, b.live().length]).toEqual([2, 2]), 120_000)
    bed.process('b').crash()
    await sleep(world, 60_000)
    expect(a.live()).toHaveLength(1)
    bed.process('b').start()
    await eventually(world, () => expect(a.live()).toHaveLength(2))
  }))

// featurebase#1735
test.each([
  ['0.0.0.0:7946', 1],
  ['[::]:7946', 1],
  ['app:7946', 0],
])('a member that would advertise %s warns %i times', (address, count) =>
  simulate(async ({ world: { clock, timers, random } }) => {
    const logged: string[] = []
    const log = (_: string, message: string): void => void logged.push(message)
    const world = { clock, timers, random, logger: { log } }
    const transport = { address, messageBytesMax: 1_400, handle() {}, send() {}, async close() {} }
    await new Membership({ world, transport }, { id: 'a' }).close()
    expect(logged.filter((message) => message.includes('advertise'))).toHaveLength(count)
  }),
)
