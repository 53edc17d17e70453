import { expect, test } from 'vitest'
import { GrowingCluster, get, greetingAs, put, sleep } from '../node/growing-cluster.test-support.ts'
import { decodeJoinToken } from './join-token.ts'
import { peerVersion } from '../transport/message-codec.ts'
import type { Hello } from '../client/protocol.ts'
import { SystemStore } from '../node/system-store.ts'
import { AddressBook } from './address-book.ts'
import { Admission } from './admission.ts'
import { KnownMembers } from './known-members.ts'
import { type MemberRecord, memberKeys } from './member-record.ts'

interface Setting {
  readonly admission: Admission
  readonly book: AddressBook
  readonly disconnected: number[]
  write(record: MemberRecord): Promise<void>
}

/** Over the copy of a node that is alone, and leads. */
async function within(body: (setting: Setting) => Promise<void>): Promise<void> {
  const cluster = new GrowingCluster(1, 1)
  await cluster.client(async (world) => {
    const { host } = cluster.leader ?? expect.fail('nobody leads')
    const system = new SystemStore(host)
    const book = new AddressBook([{ id: 1, address: 'node1:7400' }], () => {})
    const known = await KnownMembers.read(world, 'known')
    const disconnected: number[] = []
    const disconnect = (peer: number): void => void disconnected.push(peer)
    const admission = new Admission({
      self: 1,
      clusterId: 'test',
      origin: { misfitOf: () => undefined },
      protocol: { name: 'raft' },
      system,
      book,
      known,
      disconnect,
    })
    const write = async (record: MemberRecord): Promise<void> => {
      expect(await system.change([{ key: memberKeys.record(record.id), value: record }])).toBe(true)
    }
    await body({ admission, book, disconnected, write })
  })
}

const hello = (storageId: string): Hello => ({
  kind: 'peer',
  clusterId: 'test',
  from: 2,
  storageId,
  address: 'node2:7400',
  peerVersion,
})
const removed = expect.objectContaining({ code: 'not-member' })

test('one that was let in before its removal was known here is cut off, and told when it calls again', async () => {
  await within(async ({ admission, book, disconnected, write }) => {
    admission.admit(hello('a'))
    admission.tick()
    expect(book.reachable.map(({ id }) => id)).toEqual([1, 2])
    expect(disconnected).toEqual([])
    await write({ id: 2, state: 'removed', storageId: 'a' })
    admission.tick()
    expect(disconnected).toEqual([2])
    expect(book.reachable.map(({ id }) => id)).toEqual([1])
    expect(() => admission.admit(hello('a'))).toThrow(removed)
    admission.tick()
    expect(disconnected).toEqual([2])
  })
})

test('one that was let in with another folder than the cluster knows is cut off, and told when it calls again', async () => {
  await within(async ({ admission, disconnected, write }) => {
    admission.admit(hello('emptied'))
    await write({ id: 2, state: 'joined', storageId: 'a' })
    admission.tick()
    expect(disconnected).toEqual([2])
    expect(() => admission.admit(hello('emptied'))).toThrow(removed)
    admission.admit(hello('a'))
  })
})

test('one that speaks an older version than the previous release is refused, with the upgrade step', async () => {
  await within(async ({ admission, book }) => {
    const refusal = {
      code: 'incompatible-peer',
      message: expect.stringMatching(/version 6.*Upgrade from an older release/),
    }
    expect(() => admission.admit({ ...hello('a'), peerVersion: 6 })).toThrow(expect.objectContaining(refusal))
    const { peerVersion: _, ...silent } = hello('a')
    expect(() => admission.admit(silent)).toThrow(expect.objectContaining({ code: 'incompatible-peer' }))
    expect(book.reachable.map(({ id }) => id)).toEqual([1])
  })
})

test('a member of an older release does not count towards a quorum until it is upgraded', async () => {
  let isOld = true
  const cluster = new GrowingCluster(2, 3, {}, (id, world) =>
    id === 3 && isOld ? greetingAs(6, world) : world,
  )
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    cluster.processOf(2).crash()
    await expect(put(store, 'a', 'without a quorum')).rejects.toMatchObject({ retryable: true })
    cluster.processOf(2).restart()
    await sleep(world, 10_000)
    await put(store, 'a', 'kept')
    isOld = false
    cluster.processOf(3).restart()
    cluster.processOf(2).crash()
    await sleep(world, 10_000)
    await put(store, 'b', 'with its vote')
    expect([await get(store, 'a'), cluster.ends.size]).toEqual(['kept', 0])
  })
})

test('a node of an older release cannot join, and leaves its invitation unused', async () => {
  const cluster = new GrowingCluster(3, 1)
  await cluster.client(async (world) => {
    const { id, secret } = decodeJoinToken((await cluster.operate(world, 'member.add'))['token'] as string)
    const join = { id, secret, storageId: 'new', address: 'node2:7400' }
    expect(await cluster.refusal(world, 'member.join', { ...join, peerVersion: 6 })).toMatchObject({
      code: 'incompatible-peer',
      message: expect.stringContaining('Upgrade from an older release'),
    })
    await cluster.operate(world, 'member.join', { ...join, storageId: 'other', peerVersion })
  })
})
