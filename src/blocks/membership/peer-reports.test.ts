// Bugs that users reported of memberlist and of products built on it.
import { expect, test } from 'vitest'
import { eventually, settle, simulate, sleep, type TestBed } from '../../core/block/test-bed.test-support.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { Membership } from './membership.ts'
import { openDatagramTransport } from './membership-transport.ts'

function joined(bed: TestBed, host: string, id = host, tags = {}): Promise<Membership> {
  const member = Promise.withResolvers<Membership>()
  bed.spawn(host, async ({ world }) => {
    const transport = await openDatagramTransport(world, { listen: `${host}:7946`, isInsecure: true })
    const membership = new Membership({ world, transport }, { id, tags })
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
})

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

// swim-js#14
test('a member that returns after it failed is seen with its new tags', () =>
  simulate(async ({ world }, bed) => {
    const [a, b] = [await joined(bed, 'a'), await joined(bed, 'b')]
    b.setTags({ release: 'old' })
    await eventually(world, () => expect(a.member('b')?.tags).toEqual({ release: 'old' }))
    bed.process('b').crash()
    await eventually(world, () => expect(a.member('b')?.state).toBe('failed'), 60_000)
    await joined(bed, 'c', 'b', { release: 'new' })
    await eventually(world, () => expect(a.member('b')?.tags).toEqual({ release: 'new' }))
  }))

// akka.net#2419, memberlist#311
test('members that restart at once, one after the other, are all live and listed once', () =>
  simulate(async ({ world }, bed) => {
    const a = await joined(bed, 'a')
    for (const host of ['b', 'c']) {
      const member = await joined(bed, host)
      for (let i = 0; i < 100; i++) member.setTags({ change: `${i}` })
    }
    await sleep(world, 5_000)
    for (const host of ['b', 'c']) {
      bed.process(host).crash()
      bed.process(host).start()
    }
    await sleep(world, 30_000)
    expect(a.members()).toMatchObject(['a', 'b', 'c'].map((id) => ({ id, state: 'alive' })))
    expect(a.members().flatMap(({ tags }) => Object.keys(tags))).toEqual([])
  }))

// scalecube-cluster#132
test('a new member at the address of a dead one does not keep that one alive', () =>
  simulate(async ({ world }, bed) => {
    const a = await joined(bed, 'a')
    for (const id of ['old', 'new']) {
      const transport = await openDatagramTransport(world, { listen: 'app:7946', isInsecure: true })
      const member = new Membership({ world, transport }, { id })
      await member.join(['a:7946'])
      await settle(world)
      if (id === 'old') await member.close()
    }
    await eventually(world, () => expect(a.member('old')?.state).toBe('failed'), 60_000)
    expect(a.member('new')?.state).toBe('alive')
  }))

// memberlist#191
test('tags that are too large are refused with the limit, and the old ones stay', () =>
  simulate(async (_, bed) => {
    const a = await joined(bed, 'a', 'a', { role: 'web' })
    expect(() => a.setTags({ role: 'x'.repeat(600) })).toThrow('400 bytes')
    expect(a.self.tags).toEqual({ role: 'web' })
  }))

test.each(['127.0.0.1', '127.0.0.1:0'])('the address %s ends no process', async (address) => {
  const logged: string[] = []
  const logger = { log: (_: string, message: string): void => void logged.push(message) }
  const { clock, timers, random, datagrams } = createNodeWorld({ dataFolder: '.' })
  const transport = await openDatagramTransport(
    { random, datagrams },
    { listen: '127.0.0.1:0', advertise: address },
  )
  await using member = new Membership({ world: { clock, timers, random, logger }, transport }, { id: 'a' })
  // Others send to what a member advertises, from a timer: nobody could catch an error there.
  expect(() => transport.send(new Uint8Array(1), address)).not.toThrow()
  expect(logged).toEqual([expect.stringContaining('advertise')])
  for (const seeds of [[address.replace('.1', '.2')], '127.0.0.1:1' as never])
    await expect(member.join(seeds)).rejects.toMatchObject({ details: { field: 'addresses' } })
})
