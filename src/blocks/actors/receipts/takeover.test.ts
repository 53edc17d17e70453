import { describe, expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import {
  type App,
  eventually,
  keysUnder,
  overriding,
  simulate,
  sleep,
  type TestBed,
} from '../../../core/block/test-bed.test-support.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue, Store } from '../../../core/contracts/store.ts'
import { SeededRandom } from '../../../testing/world/seeded-random.ts'
import { idsOf, openCounters, spawnHost } from '../actors.test-support.ts'
import { startHomes } from '../homes/homes.test-support.ts'
import { fingerprintOf, readSummary, Summarizer, summaryLimits } from './receipt-summary.ts'

const root = '/althing/actors/counters/receipts/'
const hooks = { partitions: 1 }

/** A host makes one commit for each key, and dies. Its heir counts the records that it reads. */
async function takeOver(app: App, bed: TestBed, isSpread: boolean, keys: readonly string[], gapMs: number) {
  const { connect } = startHomes(bed, isSpread ? ['a'] : [])
  const reads = { records: 0, isRefused: false }
  const note = (kvs: readonly KeyValue[]): void => {
    const { length } = kvs.filter(({ key }) => /\/(receipts|recent\/0)\/\w/.test(key))
    if (length > 0 && reads.isRefused) throw refusal('permission-denied', 'not now')
    reads.records += length
  }
  const counted = (store: Store) =>
    overriding(store, {
      range: (...given) => store.range(...given).then((reply) => (note(reply.kvs), reply)),
      txn: async (...given) => {
        const reply = await store.txn(...given)
        for (const each of reply.replies) if (each.op === 'range') note(each.kvs)
        return reply
      },
    })
  const counters = openCounters(connect(app, counted), hooks)
  if (isSpread) await counters.setHomes(['a'])
  await spawnHost(bed, 'first', { hooks, change: connect })
  const add = (key: string) => counters.call('a', 'add', 1, { key })
  for (const key of keys) await add(key).then(() => sleep(app.world, gapMs))
  bed.process('first').crash('power')
  await counters.host()
  reads.records = 0
  expect(await add('new')).toBe(keys.length + 1)
  return { add, reads }
}

/** Every new key must count, and every repeat must return its first result. */
async function repeatAcrossCrashes(app: App, bed: TestBed, isSpread: boolean, records: number, seed: number) {
  const random = new SeededRandom(seed)
  const { connect } = startHomes(bed, isSpread ? ['a'] : [])
  let summaries = 0
  const change = (host: App) =>
    connect(host, (store) =>
      overriding(store, {
        async txn(request, options) {
          if (request.then?.some(({ op, key }) => op === 'put' && key.includes('/-'))) {
            summaries++
            if (random.chance(0.25)) throw refusal('unavailable', 'lost')
            if (random.chance(0.25)) await sleep(host.world, random.between(0, 3_000))
          }
          return await store.txn(request, options)
        },
      }),
    )
  const counters = openCounters(connect(app), hooks)
  if (isSpread) await counters.setHomes(['a'])
  const add = (id: string, number: number) =>
    counters.call(id, 'add', 1, { key: `${number}`, timeout: 30_000 })
  let isOver = false
  const caller = async (id: string) => {
    for (let count = 1; ; count++) {
      expect(await add(id, count)).toBe(count)
      const repeated = random.integer(1, count)
      if (random.chance(0.1)) expect(await add(id, repeated)).toBe(repeated)
      await sleep(app.world, random.between(0, 4_000 / records))
      if (isOver) return
    }
  }
  const crashes = async () => {
    for (const name of idsOf(4)) {
      await spawnHost(bed, name, { hooks, change })
      const enough = summaries + random.integer(1, 3)
      await eventually(app.world, () => expect(summaries).toBeGreaterThanOrEqual(enough))
      bed.process(name).crash(random.pick(['power', 'kill']))
    }
    await counters.host()
    isOver = true
  }
  await Promise.all([crashes(), caller('a'), caller('b')])
}

describe.each([
  { name: 'one home', isSpread: false, ...summaryLimits.host },
  { name: 'a spread type', isSpread: true, ...summaryLimits.partition },
])('a new owner, with $name,', ({ isSpread, records }) => {
  test('reads only the last records, and the others when a call repeats', async () => {
    await simulate(async (app, bed) => {
      const keys = idsOf(3 * records + 5)
      const { add, reads } = await takeOver(app, bed, isSpread, keys, 9_000 / records)
      await Promise.all(idsOf(100).map((key) => add(`new ${key}`)))
      expect(reads.records).toBe(5)
      await sleep(app.world, 25_000)
      const results = await Promise.all(keys.toReversed().map(add))
      expect(results.toReversed()).toEqual(keys.map((_, index) => index + 1))
      expect(reads.records).toBe(keys.length)
      await sleep(app.world, 100_000)
      expect(await keysUnder(app.store, root)).toEqual([])
    })
  })

  test.each(Array.from({ length: effort(1, 30) }, (_, i) => i + 1))(
    'applies each key once while hosts die and summaries are lost or late, seed %i',
    (seed) => simulate((app, bed) => repeatAcrossCrashes(app, bed, isSpread, records, seed), seed),
  )

  test('does not run a repeat whose receipt it cannot read', async () => {
    await simulate(async (app, bed) => {
      const { add, reads } = await takeOver(app, bed, isSpread, idsOf(records + 1), 0)
      reads.isRefused = true
      await expect(add('actor-0')).rejects.toMatchObject({ code: 'permission-denied' })
      reads.isRefused = false
      expect(await add('actor-0')).toBe(1)
    })
  })
})

test('a full summary ends early, but heavier traffic adds no further summaries', () => {
  const countAt = (perSecond: number): number => {
    const summarizer = new Summarizer(root, 'a/1/', { records: 1, bytes: Infinity, filterBytes: 64 })
    const keys = new Set<string>()
    for (let second = 0; second <= 90; second++) {
      const summary = summarizer.begin(second + 1, 0, 1_000 * second)
      if (summary !== undefined) keys.add(summary.key)
      for (const id of idsOf(perSecond)) summarizer.add(`${id}\vadd\v${second}`)
    }
    return keys.size
  }
  expect([1, 10, 100].map(countAt)).toEqual([6, 30, 30])
})

test.each([1, 1_000, 30_000])(
  'a summary of %i receipts matches all of them, and hardly any others',
  (count) => {
    const summarizer = new Summarizer(root, 'a/1/', summaryLimits.host)
    const names = (key: string) =>
      idsOf(count).flatMap((id, index) => [`${id}\vadd\v${key}`, `${key}.${index}`])
    summarizer.begin(1, Infinity, 0)
    for (const name of names('old')) summarizer.add(name)
    const stored = summarizer.begin(2, 0, 0) as KeyValue
    const summary = readSummary(root, stored)
    const matches = (name: string) => summary?.mayHave(fingerprintOf(name))
    expect(names('old').every(matches)).toBe(true)
    expect(names('new').filter(matches).length).toBeLessThan(count / 200)
    expect(stored.value.length).toBeLessThan(Math.min(88_000, 60 + 9 * count))
    expect(stored.value.includes(10)).toBe(false)
  },
)

test.each(['00000000002 YAAAAABAAARCBIAgAIBAABIAAAIAACAgACACIAAAQAU=', 'malformed', '00000000002 AAAA'])(
  'a stored receipt is found behind the summary %s',
  async (summary) => {
    await simulate(async (app) => {
      const stored = {
        '-bb4e86d78586aea3/1/00000000001': summary,
        'bb4e86d78586aea3/1/00000000001': '0\ta\vadd\vk\t7\n0\tcaller.1234\t8\n',
      }
      for (const [key, text] of Object.entries(stored))
        await app.store.txn({ then: [{ op: 'put', key: root + key, value: Buffer.from(text) }] })
      const counters = openCounters(app, hooks)
      await counters.host()
      expect(await counters.call('a', 'add', 1, { key: 'k' })).toBe(7)
    })
  },
)
