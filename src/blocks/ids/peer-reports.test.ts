// Bugs that users reported of other id generators.
import { expect, test } from 'vitest'
import { keysUnder, settle, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { IdService, openFixedSnowflake } from './id-service.ts'
import { isUlid, parseUuid, ulidTimeMs, Uuids } from './uuids.ts'

// uuidjs/uuid#851
test('a UUID of another variant has no time, although its version digit is 7', () => {
  expect(parseUuid('00000000-0400-7abc-a000-000000000001').timeMs).toBe(1_024)
  expect(parseUuid('00000000-0400-7abc-2000-000000000001')).toEqual({ version: 7, variant: 'ncs' })
})

// ulidx#19, ulid/javascript#133
test('a ULID is read in lower case, and refused beyond 48 bits of time', () => {
  expect(ulidTimeMs(`7${'z'.repeat(25)}`)).toBe(2 ** 48 - 1)
  expect(isUlid(`8${'0'.repeat(25)}`)).toBe(false)
})

// uuid-rs#773, kotlinx-uuid#255
test('UUIDs of one millisecond grow, and their random bits never reach the time', () =>
  simulate(async ({ world }) => {
    for (let round = 0; round < 50; round++) {
      const uuids = new Uuids(world)
      const ids = Array.from({ length: 10 }, () => uuids.v7())
      expect(ids).toEqual(ids.toSorted())
      expect(new Set(ids.map((id) => parseUuid(id).timeMs))).toEqual(
        new Set([Math.floor(world.clock.wallMs())]),
      )
    }
  }))

// beyondfengyu/SnowFlake#3, uid-generator#52
test('an epoch in the future and a worker beyond its bits are refused', () =>
  simulate(async ({ world }) => {
    const layout = { epochMs: Math.ceil(world.clock.wallMs()) + 60_000 }
    await expect(openFixedSnowflake({ world, worker: 0, layout })).rejects.toThrow('clock')
    await expect(openFixedSnowflake({ world, worker: 32 })).rejects.toThrow('worker is 32')
  }))

// goSnowFlake#11
test('a new generator for each id repeats none', () =>
  simulate(async (app) => {
    const service = new IdService(app)
    const ids = new Set<bigint>()
    for (let i = 0; i < 20; i++) {
      await using generator = await service.snowflake('a', { layout: { workerBits: 0 } })
      ids.add(await generator.nextAsync())
    }
    expect(ids.size).toBe(20)
  }))

// shardingsphere#17055
test('a generator without a store that starts over within a millisecond repeats no id', () =>
  simulate(async ({ world }) => {
    await using generator = await openFixedSnowflake({ world, worker: 1 })
    const first = generator.next()
    await generator.renew()
    expect(await generator.nextAsync()).toBeGreaterThan(first)
  }))

// Leaf#143
test('far more callers than a block has ids are all served', () =>
  simulate(async (app) => {
    const segment = new IdService(app).segment('a', { step: 5, maxStepSize: 5 })
    const ids = await Promise.all(Array.from({ length: 300 }, () => segment.nextAsync()))
    expect(new Set(ids).size).toBe(300)
  }))

test('a generator that is used while it renews holds one worker id', () =>
  simulate(async (app) => {
    const generator = await new IdService(app).snowflake('a')
    await Promise.all([
      generator.renew(),
      generator.renew(),
      sleep(app.world, 1).then(() => generator.nextAsync()),
    ])
    await settle(app.world)
    expect(await keysUnder(app.store, '/althing/ids/snowflake/a/held/')).toHaveLength(1)
  }))

test('the makers of UUIDs work as callbacks', () =>
  simulate(async ({ world }) => {
    const { v4, v7, ulid } = new Uuids(world)
    expect([v4(), v7(), ulid()].map(({ length }) => length)).toEqual([36, 36, 26])
  }))
