import { Etcd3 } from 'etcd3'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { bytesFromText, prefixRange, textFromBytes } from '../../core/base/bytes.ts'
import { methods } from '../../engines/etcd/messages.ts'
import { EndpointFixture } from '../endpoints/endpoint-fixture.test-support.ts'
import { electionMethods, lockMethods } from './admin-messages.ts'
import { WaitingLine } from './waiting-line.ts'
import { WireClient } from './wire-client.test-support.ts'

const longWait = { timeout: 30_000, interval: 10 }
let bed: EndpointFixture

beforeAll(async () => {
  bed = await EndpointFixture.open({ nodes: 3, endpoints: ['etcd'] })
})
afterAll(() => bed.close())

/** A client with a lease of its own. */
async function session(node = 0, id = 0n) {
  const client = new WireClient(bed.address('etcd', node))
  onTestFinished(() => client[Symbol.dispose]())
  await client.call(methods.leaseGrant, { ttl: 600, id })
  return { client, lease: id }
}

async function line(name: string): Promise<string[]> {
  const { kvs } = await bed.store.range(prefixRange(`${name}/`))
  return kvs.toSorted((a, b) => a.createRevision - b.createRevision).map(({ key }) => key)
}

function lineBecomes(name: string, ...ids: string[]): Promise<void> {
  return vi.waitFor(async () => expect(await line(name)).toEqual(ids.map((id) => `${name}/${id}`)), longWait)
}

describe("etcd's Lock service", () => {
  test('lets one caller in at a time, at whichever node', async () => {
    let [inside, most, turns] = [0, 0, 0]
    const work = async (index: number): Promise<void> => {
      const { client, lease } = await session(index % 3, 100n + BigInt(index))
      for (let i = 0; i < 5; i++) {
        const { key } = await client.call(lockMethods.lock, { name: 'many', lease })
        most = Math.max(most, ++inside)
        await bed.store.txn({ then: [{ op: 'put', key: 'turns', value: bytesFromText(String(++turns)) }] })
        inside--
        await client.call(lockMethods.unlock, { key })
      }
    }
    await Promise.all([0, 1, 2, 3, 4, 5].map(work))
    expect({ most, turns, left: await line('many') }).toEqual({ most: 1, turns: 30, left: [] })
  })

  test('takes a waiter out of the line that gives up, or whose lease ends', async () => {
    const [holder, quitter, loser] = [await session(0, 0xan), await session(1, 0xbn), await session(2, 0xcn)]
    const name = 'left'
    await holder.client.call(lockMethods.lock, { name, lease: holder.lease })
    const waiting = quitter.client.stream(lockMethods.lock)
    waiting.send({ name, lease: quitter.lease })
    await lineBecomes(name, 'a', 'b')
    const lost = loser.client.outcome(lockMethods.lock, { name, lease: loser.lease })
    await lineBecomes(name, 'a', 'b', 'c')
    waiting.cancel()
    await lineBecomes(name, 'a', 'c')
    // etcd 3.4 tells this caller that it holds the lock, once the holder has left.
    await holder.client.call(methods.leaseRevoke, { id: loser.lease })
    expect(await lost).toBe('5 etcdserver: requested lease not found')
    expect(await loser.client.outcome(lockMethods.lock, { name, lease: loser.lease })).toBe(await lost)
    await lineBecomes(name, 'a')
  })

  test('keeps the place of a waiter whose node stops', async () => {
    const name = 'kept'
    const [holder, first, second] = [
      await session(0, 0x1an),
      await session(2, 0x1bn),
      await session(1, 0x1cn),
    ]
    const { key } = await holder.client.call(lockMethods.lock, { name, lease: holder.lease })
    const cut = first.client.outcome(lockMethods.lock, { name, lease: first.lease })
    await lineBecomes(name, '1a', '1b')
    void second.client.outcome(lockMethods.lock, { name, lease: second.lease })
    await lineBecomes(name, '1a', '1b', '1c')
    await bed.stop(2)
    expect(await cut).toMatch(/^14 /)
    await bed.start(2)
    const again = second.client.call(lockMethods.lock, { name, lease: first.lease })
    await holder.client.call(lockMethods.unlock, { key })
    expect((await again).key).toBe('kept/1b')
    await lineBecomes(name, '1b', '1c')
  })

  test('does not let a call that gives up take the lock from another with the same lease', async () => {
    const waiting = new WaitingLine(bed.store, 'twice')
    const enter = (id: string) => waiting.enter(`twice/${id}`, new Uint8Array(0), 0)
    const [earlier, later] = [await enter('a'), await enter('a')]
    for (const place of [earlier, later]) await waiting.leave(place)
    await enter('b')
    await waiting.leave(await enter('b'))
    expect(await line('twice')).toEqual(['twice/a'])
  })

  test('gives a caller without a lease one', async () => {
    const { client } = await session()
    const { key } = await client.call(lockMethods.lock, { name: 'bare' })
    const id = BigInt(`0x${key.slice('bare/'.length)}`)
    expect(await client.call(methods.leaseTimeToLive, { id, keys: true })).toMatchObject({
      grantedTtl: 60,
      keys: [key],
    })
  })
})

describe("etcd's Election service", () => {
  test("stands in one line with etcd3's own election, and shows each leader and value", async () => {
    const name = 'election/mayor'
    const { client, lease } = await session(1, 0x2an)
    expect(await client.outcome(electionMethods.leader, { name })).toBe('2 election: no leader')
    const etcd3 = new Etcd3({ hosts: bed.address('etcd', 0) })
    onTestFinished(() => etcd3.close())
    const campaign = etcd3.election('mayor').campaign('ann')
    await campaign.wait()
    const observer = client.stream(electionMethods.observe)
    observer.send({ name })
    const seen = async () => textFromBytes((await observer.next()).kv?.value ?? new Uint8Array(0))
    expect(await seen()).toBe('ann')

    const won = client.call(electionMethods.campaign, { name, lease, value: bytesFromText('bob') })
    await vi.waitFor(async () => expect(await line(name)).toHaveLength(2), longWait)
    await campaign.proclaim('ann again')
    await campaign.resign()
    const { leader } = await won
    await client.call(electionMethods.proclaim, { leader, value: bytesFromText('bob again') })
    expect([await seen(), await seen(), await seen()]).toEqual(['ann again', 'bob', 'bob again'])
    expect((await client.call(electionMethods.leader, { name })).kv).toMatchObject({
      key: `${name}/2a`,
      lease: 0x2a,
    })

    await client.call(electionMethods.resign, { leader })
    expect(await client.outcome(electionMethods.proclaim, { leader })).toBe('2 election: not leader')
    expect(await client.outcome(electionMethods.proclaim, { leader: { key: 'new', rev: 0 } })).toBe(
      '2 election: not leader',
    )
    expect(await client.outcome(electionMethods.resign, {})).toBe('2 "leader" field must be provided')
    // The key of a later campaign has the same name.
    await client.call(electionMethods.campaign, { name, lease })
    await client.call(electionMethods.resign, { leader })
    expect(await line(name)).toEqual([`${name}/2a`])
  })
})
