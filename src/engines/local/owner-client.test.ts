import { chmodSync, existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../../../test/processes/support/scratch-folder.ts'
import { Althing, open } from '../../blocks/althing.ts'
import { createNodeWorld } from '../../world/node-world.ts'
import { dialOwner, listenAsOwner } from '../../world/owner-socket.ts'
import { connectToOwner } from './owner-client.ts'
import { OwnerLink } from './owner-link.ts'
import { encode, receiveItems, sendItems } from './owner-protocol.ts'

afterAll(removeScratchFolders)

async function guestOf({ world }: Althing, folder: string): Promise<Althing> {
  return new Althing((await connectToOwner(world, folder)) ?? expect.unreachable(), world)
}

/** The owner's answer to these bytes. */
async function answerTo(folder: string, request: Uint8Array): Promise<unknown> {
  const socket = (await dialOwner(join(folder, 'store'))) ?? expect.unreachable()
  await socket.send(request)
  return await receiveItems(socket)
    .next()
    .then(
      ({ value }) => value,
      (error: unknown) => error,
    )
    .finally(() => socket.close())
}

test('jobs, topics and files work through the owner, also in a folder with a long path', async () => {
  const folder = join(scratchFolder('owner'), 'long'.repeat(30))
  await using owner = await open(`file:${folder}`)
  await using guest = await guestOf(owner, folder)
  guest.queues.open<number, number>('double').process(({ data }) => 2 * data)
  expect(await (await owner.queues.open('double').add(21)).result()).toBe(42)
  await (await guest.raw.openLog?.())?.create({ name: 'posts', partitions: 1 })
  expect(await (await owner.raw.openLog?.())?.topics()).toMatchObject([{ name: 'posts' }])
  const bytes = Buffer.alloc(3_000_000, 'abcdefg')
  await guest.files.write('/big', bytes)
  expect(bytes.equals(await guest.files.read('/big'))).toBe(true)
  await Promise.all(Array.from({ length: 600 }, (_, i) => guest.store.put(`key-${i}`, i)))
  expect((await owner.raw.range({ key: 'key-', end: 'key.', countOnly: true })).count).toBe(600)
})

test('a body that breaks off stores nothing', async () => {
  const folder = scratchFolder('owner')
  await using owner = await open(`file:${folder}`)
  const socket = (await dialOwner(join(folder, 'store'))) ?? expect.unreachable()
  await socket.send(encode([1, 'blobs', 'put', ['half'], {}]))
  await socket.send(encode(['item', new Uint8Array(10)]))
  socket.close()
  await using guest = await guestOf(owner, folder)
  const blobs = await guest.raw.openBlobs?.()
  await blobs?.put('whole', new Uint8Array(3_000_000))
  expect((await blobs?.list())?.blobs.map(({ key }) => key)).toEqual(['whole'])
})

test('a stream that is cut off does not look complete', async () => {
  const folder = scratchFolder('owner')
  const owner = await listenAsOwner(
    folder,
    (socket) =>
      void socket.messages
        .next()
        .then(() => socket.send(encode(['item', 1])))
        .then(() => socket.close()),
  )
  onTestFinished(() => owner.close())
  const socket = (await dialOwner(folder)) ?? expect.unreachable()
  await socket.send(encode(['end']))
  const items = receiveItems(socket)
  expect((await items.next()).value).toBe(1)
  await expect(items.next()).rejects.toThrow()
})

test('calls fail while the owner is away, and reach its successor', async () => {
  const folder = scratchFolder('owner')
  const first = await open(`file:${folder}`)
  await using guest = await guestOf(first, folder)
  await first.close()
  expect(existsSync(join(folder, 'store/LOCK.owner'))).toBe(false)
  await expect(guest.store.put('a', 1)).rejects.toMatchObject({ code: 'unavailable', outcome: 'none' })
  await using second = await open(`file:${folder}`)
  await guest.store.put('a', 2)
  expect((await second.store.get('a'))?.value).toBe(2)
})

test('only this user can enter the folder of the socket, and no other socket is trusted', async () => {
  const folder = scratchFolder('owner')
  await using owner = await open(`file:${folder}`)
  const place = join(folder, 'store/LOCK.owner')
  expect(statSync(place).mode & 0o777).toBe(0o700)
  chmodSync(place, 0o777)
  await expect(connectToOwner(owner.world, folder)).rejects.toMatchObject({ code: 'permission-denied' })
})

test('bad requests harm nothing, and a request of version 1 is still answered', async () => {
  const folder = scratchFolder('owner')
  await using owner = await open(`file:${folder}`)
  await owner.store.put('a', 1)
  for (const request of [
    [1, 'store', 'close'],
    [1, 'store', 'constructor'],
    [1, '__proto__', 'range'],
    [2, 'store', 'range'],
  ])
    expect(await answerTo(folder, encode([...request, [], {}] as never))).toMatchObject({
      code: 'incompatible-peer',
    })
  const calls = fc.constantFrom(
    ['store', 'range'],
    ['store', 'txn'],
    ['store', 'watch'],
    ['jobs', 'run'],
    ['log', 'append'],
    ['blobs', 'get'],
  )
  const shaped = fc
    .tuple(calls, fc.array(fc.jsonValue(), { maxLength: 2 }))
    .map(([call, args]) => encode([1, ...call, args, {}] as never))
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array(), shaped), async (bytes) => void (await answerTo(folder, bytes))),
  )
  const rangeOfA = Buffer.from('["list",[1,"store","range",["list",[{"key":"a"}]],{}]]')
  expect(await answerTo(folder, rangeOfA)).toMatchObject({ count: 1 })
})

test.each([
  ['answers', {}, 'done'],
  ['answers', { timeoutMs: 5_000 }, 'timeout'],
  ['fails', {}, 'timeout'],
])('behind a slow call that %s, a call with %j ends as %s', async (first, options, outcome) => {
  const folder = scratchFolder('owner')
  const world = createNodeWorld({ dataFolder: folder })
  let nowMs = 0
  const owner = await listenAsOwner(folder, (socket) => {
    const isFirst = nowMs === 0
    nowMs = 60_000
    if (isFirst && first === 'fails') socket.close()
    else setTimeout(() => void sendItems(socket, ['done']), 20)
  })
  onTestFinished(() => owner.close())
  const clock = { ...world.clock, monotonicMs: () => nowMs }
  const link = new OwnerLink({ ...world, clock }, folder, 'broadcast')
  link.call('send', []).catch(() => {})
  expect(await link.call('send', [], options).catch(({ code }) => code)).toBe(outcome)
})
