import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../../../test/processes/support/scratch-folder.ts'
import { open } from '../../blocks/althing.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { lockDirectory } from '../../world/folder-lock.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { dialOwner, listenAsOwner, type MessageSocket } from '../../world/owner-socket.ts'
import { encode, type LineAnswer, lineOpening, ownerProtocol, receiveItems } from './owner-protocol.ts'
import { CallLine } from './call-line.ts'

afterAll(removeScratchFolders)

async function sharing(count: number) {
  const url = `file:${scratchFolder('shared')}`
  const all = await Promise.all(Array.from({ length: count }, () => open(url, { shared: true })))
  onTestFinished(async () => void (await Promise.all(all.map((each) => each.close()))))
  const owners = all.filter(({ raw }) => raw.extendLease !== undefined)
  expect(owners).toHaveLength(1)
  return { url, owner: owners[0]!, guests: all.filter((each) => each !== owners[0]) }
}

test('without the option, a second opener is refused and told of it', async () => {
  const { url } = await sharing(1)
  await expect(open(url)).rejects.toMatchObject({ code: 'conflict' })
  await expect(open(url, { shared: 'yes' as never })).rejects.toThrow(/shared.*true or false/)
})

test("a guest leaves the owner's locks alone, and keeps its own through a change of owner", async () => {
  const { url, owner, guests } = await sharing(2)
  const guest = guests[0]!
  const first = await owner.locks.acquire('a')
  const second = await guest.locks.acquire('b')
  expect(await guest.locks.tryAcquire('a')).toBeNull()
  expect(first.lost.aborted).toBe(false)
  await owner.close()
  await using third = await open(url, { shared: true })
  expect(await third.locks.tryAcquire('b')).toBeNull()
  expect(second.lost.aborted).toBe(false)
})

test('when the owner closes, no write fails or is applied twice, and a watch misses none', async () => {
  const { url, owner, guests } = await sharing(2)
  const guest = guests[0]!
  const seen: number[] = []
  const watch = guest.raw.watch({ key: 'count', fromRevision: 1 })
  const watching = (async () => {
    for await (const batch of watch)
      if (batch.kind === 'events')
        seen.push(...batch.events.map((event) => (event.type === 'put' ? event.kv.version : 0)))
  })().catch((error) => error)
  let [writes, isOver] = [0, false]
  const write = async () => {
    for (; !isOver; writes++)
      await guest.raw.txn({ then: [{ op: 'put', key: 'count', value: Buffer.from('1') }] })
  }
  const writing = Promise.all(Array.from({ length: 20 }, write))
  const more = () =>
    ((until) => expect.poll(() => writes, { timeout: 30_000 }).toBeGreaterThan(until))(writes + 100)
  await more()
  await owner.close()
  await more()
  isOver = true
  await writing
  await expect.poll(() => seen.length, { timeout: 30_000 }).toBe(writes)
  expect(seen).toEqual(Array.from({ length: writes }, (_, i) => i + 1))
  await guest.close()
  expect(await watching).toMatchObject({ code: 'closed' })
  await using next = await open(url)
  expect((await next.raw.range({ key: 'count' })).kvs[0]?.version).toBe(writes)
})

test("a guest's worker and its wait for a result outlive the owner", async () => {
  const { owner, guests } = await sharing(3)
  const [producer, consumer] = guests
  const job = await producer!.queues.open<number, number>('double').add(21)
  const result = job.result()
  await producer!.store.get('anything')
  await owner.close()
  consumer!.queues.open<number, number>('double').process(({ data }) => 2 * data)
  expect(await result).toBe(42)
})

test('background workflows and actors run in all the processes', async () => {
  const { owner, guests } = await sharing(2)
  const hosts = new Set<number>()
  const runs = await Promise.all(
    [owner, ...guests].map(async (althing, number) => {
      const counters = althing.actors.open('counters', {
        state: { count: 0 },
        methods: { add: (self) => void (hosts.add(number), self.set('count', self.state.count + 1)) },
      })
      await counters.host()
      return althing.workflows.open(
        'add',
        (workflow, id: string) => workflow.step('add', () => counters.call(id, 'add')),
        { background: true },
      )
    }),
  )
  const round = () => Promise.all(Array.from({ length: 40 }, (_, i) => runs[i % 2]!.run(`${i}`)))
  await expect.poll(() => round().then(() => hosts.size), { timeout: 60_000 }).toBe(2)
})

test('a malformed message ends at most its own line', async () => {
  const { url, guests } = await sharing(2)
  const methods = fc.constantFrom('range', 'txn', 'watch', 'close', 'line')
  const request = fc.tuple(
    fc.constant(1),
    fc.constant('store'),
    methods,
    fc.array(fc.jsonValue()),
    fc.jsonValue(),
  )
  const kind = fc.constantFrom('call', 'open', 'next', 'cancel')
  const message = fc.oneof(fc.jsonValue(), fc.tuple(fc.nat(2), kind, fc.oneof(request, fc.jsonValue())))
  await fc.assert(
    fc.asyncProperty(fc.array(message, { maxLength: 4 }), async (messages) => {
      const socket = (await dialOwner(join(url.slice('file:'.length), 'store')))!
      void socket.send(encode(lineOpening))
      for (const each of messages) void socket.send(encode(['item', each]))
      await socket.messages.next()
      await guests[0]!.store.put('a', 1)
      socket.close()
    }),
  )
})

async function scriptedOwner(directory: string, serve: (socket: MessageSocket) => Promise<unknown>) {
  const listener = await listenAsOwner(directory, (socket) => void serve(socket).catch(() => {}))
  onTestFinished(() => listener.close())
}

test('if the owner dies, a write that was sent has an unknown outcome, and a read goes to the next one', async () => {
  const folder = scratchFolder('shared')
  let owners = 0
  await scriptedOwner(folder, async (socket) => {
    const isFirst = owners++ === 0
    await socket.messages.next()
    await socket.send(encode(['item', true]))
    for await (const item of receiveItems(socket)) {
      const [id, , [, , method]] = item as [number, string, string[]]
      if (!isFirst) await socket.send(encode(['item', [id, 'item', method] satisfies LineAnswer]))
      else if (id === 2) socket.close()
    }
  })
  const line = new CallLine(createNodeWorld({ dataFolder: folder }), () => dialOwner(folder))
  onTestFinished(() => line.close())
  const call = (method: string) =>
    line.call([ownerProtocol, 'store', method, [], {}], {
      timeoutMs: 60_000,
      signal: new AbortController().signal,
    })
  expect(await Promise.allSettled([call('txn'), call('range')])).toMatchObject([
    { reason: { code: 'unavailable', outcome: 'unknown' } },
    { value: 'range' },
  ])
})

test('an owner that cannot share its folder is a conflict', async () => {
  const folder = scratchFolder('shared')
  await (await open(`file:${folder}`)).close()
  const lock = await lockDirectory(join(folder, 'store'))
  onTestFinished(() => lock.release())
  await scriptedOwner(join(folder, 'store'), (socket) =>
    socket.send(encode(['error', refusal('incompatible-peer', 'unknown method').toJSON()])),
  )
  await expect(open(`file:${folder}`, { shared: true })).rejects.toThrow(/cannot share it/)
})
