import { expect, test } from 'vitest'
import { decorated } from '../../../core/base/decorated.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Log, Partition } from '../../../core/contracts/log.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import { simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { writerKeys } from '../topic-keys.ts'
import { TopicService } from '../topic-service.ts'
import { Migration } from '../../../programs/migration/migration.ts'
import { openLocalStore } from '../../open-stores.ts'

interface Sides {
  readonly from: Store
  readonly to: Store
  readonly world: World
  readonly old: Log
  readonly next: Log
}

const at = (partition: number): Partition => ({ topic: 'orders', partition })
const batch = (...values: string[]) => ({ records: values.map((value) => ({ value: Buffer.from(value) })) })
const inTransaction = (id: string) => ({
  ...batch(`"${id}"`),
  producer: { id, epoch: 0, sequence: 0 },
  transaction: 1,
})
const handOver = async (options: Parameters<typeof Migration.begin>[0]) =>
  (await Migration.begin(options)).cutOver()

/** From a cluster with the topic `orders` to an embedded store. */
function withSides(body: (sides: Sides) => Promise<void>): Promise<void> {
  return simulate(async ({ store: from, world }) => {
    const to = await openLocalStore({ world })
    const [old, next] = [(await from.openLog?.()) as Log, await to.openLog()]
    await old.create({ name: 'orders', partitions: 2, retentionBytes: 1_000_000 })
    await body({ from, to, world, old, next })
  })
}

async function contentOf(log: Log, of: Partition): Promise<string[]> {
  const { start } = await log.state(of)
  const { records } = await log.read(of, { offset: start })
  return [
    `from ${start}`,
    ...records.map(({ offset, timeMs, value = [] }) => `${offset} ${timeMs} ${Buffer.from(value)}`),
  ]
}

test('moves topics while they are written, with offsets, times and the places of groups', () =>
  withSides(async (sides) => {
    const { from, to, world, old, next } = sides
    await old.append(at(1), batch('1', '2', '3'))
    await old.trim(at(1), 3)
    const stop = new AbortController()
    const following = (await Migration.begin(sides)).follow(stop.signal)
    for (let n = 0; n < 10; n++) await old.append(at(0), batch(`${n}`, `${n}`)).then(() => sleep(world, 700))
    stop.abort()
    await following
    expect((await next.state(at(0))).highWatermark).toBeGreaterThan(10)
    await old.trim(at(0), 3)
    // Both writers died: one after its decision, the other before.
    for (const [id, transaction] of [
      ['decided', 1],
      ['undecided', 0],
    ] as const) {
      await old.append(at(0), inTransaction(id))
      await from.txn({ then: [putJson(writerKeys(id).decision, { transaction, partitions: [at(0)] })] })
    }
    await new TopicService({ store: from, world }).open('orders').resetOffsets('billing', { to: 'end' })

    expect(await handOver(sides)).toMatchObject({ topics: 1 })
    expect(await next.topics()).toEqual(await old.topics())
    for (const each of [0, 1]) expect(await contentOf(next, at(each))).toEqual(await contentOf(old, at(each)))
    expect((await contentOf(next, at(0))).at(-1)).toMatch(/^20 \d+ "decided"$/)
    const orders = new TopicService({ store: to, world }).open('orders')
    await orders.publish('new', { partition: 0 })
    const { value } = await orders.consume('billing')[Symbol.asyncIterator]().next()
    expect(value).toMatchObject({ data: 'new' })
  }))

test('an engine without topics is refused before anything changes, unless they are left out', () =>
  withSides(async (sides) => {
    const to = Object.assign(sides.to, { openLog: undefined })
    await expect(Migration.begin({ ...sides, to })).rejects.toThrow('topic orders cannot be moved')
    for (const store of [sides.from, to])
      expect((await store.range({ key: '\u0001', end: null })).count).toBe(0)
    expect(await handOver({ ...sides, range: { key: 'a', end: 'b' } })).not.toHaveProperty('topics')
    expect(await handOver({ ...sides, withoutTopics: true })).not.toHaveProperty('topics')
  }))

test('topics that may not be listed fail the move, unless they are left out', () =>
  withSides(async (sides) => {
    const topics = () => Promise.reject(refusal('permission-denied', 'no'))
    const openLog = async () => decorated((await sides.from.openLog?.()) as Log, { topics })
    const denied = { ...sides, from: decorated(sides.from, { openLog }) }
    await expect(Migration.begin(denied)).rejects.toThrow('--without-topics')
    expect(await handOver({ ...denied, range: { key: 'a', end: 'b' } })).not.toHaveProperty('topics')
    expect(await handOver({ ...denied, withoutTopics: true })).not.toHaveProperty('topics')
  }))

test('another topic of the same name makes way only when that is asked for', () =>
  withSides(async (sides) => {
    const { old, next } = sides
    await old.append(at(0), batch('1', '2'))
    await next.create({ name: 'orders', partitions: 2 })
    await next.append(at(0), batch('9'))
    await expect(Migration.begin(sides)).rejects.toThrow(
      'the new store already has a different topic named orders',
    )
    await handOver({ ...sides, replace: true })
    expect(await contentOf(next, at(0))).toEqual(await contentOf(old, at(0)))
  }))

test('a transaction that the store knows nothing of is left open, and stops the hand-over', () =>
  withSides(async (sides) => {
    await sides.old.append(at(1), inTransaction('foreign'))
    await expect(handOver(sides)).rejects.toThrow('partition 1 of topic orders has an open transaction')
    expect((await sides.old.state(at(1))).open).toHaveLength(1)
  }))
