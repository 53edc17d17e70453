// Bugs that users reported of other configuration services and libraries.
import { expect, test } from 'vitest'
import type { World } from '../../core/contracts/world.ts'
import { settle, simulate } from '../../core/block/test-bed.test-support.ts'
import { ConfigService } from './config.ts'
import type { ConfigReader } from './config-types.ts'
import { LocalCopyFile } from './local-copy.ts'

const by = { author: 'ada' }

interface Scene {
  readonly world: World
  readonly config: ConfigService
  readonly reader: ConfigReader
  /** Resolves when the reader has the values. */
  readonly set: (values: Record<string, unknown>) => Promise<void>
}

function withReader(body: (scene: Scene) => Promise<void>): Promise<void> {
  return simulate(async (app) => {
    const config = new ConfigService(app)
    await config.set('*', { hosts: ['a'], pool: 1 }, by)
    const reader = config.open('api', { localCopy: 'copy', labels: { zone: 'north' } })
    await reader.ready
    const set: Scene['set'] = (values) => config.set('api', values, by).then(() => settle(app.world))
    await body({ world: app.world, config, reader, set })
  })
}

// nacos#2384
test('a listener that throws keeps no change from the others, and is no problem of the version', () =>
  withReader(async ({ reader, set }) => {
    const seen: unknown[] = []
    reader.subscribe(({ values }) => {
      if (values['pool'] === 2) throw new Error('a bug')
    })
    reader.subscribe(({ values }) => seen.push(values['pool']))
    await set({ pool: 2 })
    expect(reader.problem).toBeUndefined()
    await set({ pool: 1 })
    expect(seen).toEqual([1, 2, 1])
  }))

// nacos#10033
test('a listener that never finishes holds up nothing', () =>
  withReader(async ({ reader, set }) => {
    const hangs: () => unknown = () => new Promise(() => {})
    reader.subscribe(hangs)
    for (const pool of [2, 3]) await set({ pool })
    expect(reader.get('pool')).toBe(3)
  }))

// node-config#492, node-config#558
test('a program may change a value, which reaches neither the next version nor the local copy', () =>
  withReader(async ({ world, reader, set }) => {
    const hosts = reader.get('hosts') as string[]
    hosts.push('stray')
    await set({ pool: 2 })
    expect(reader.get('hosts')).toEqual(['a'])
    const copy = await new LocalCopyFile(world, 'copy').read('api')
    expect(copy?.records.global?.stable.values['hosts']).toEqual({ value: ['a'] })
  }))

// node-config#25
test('null and other empty values override a global one', () =>
  withReader(async ({ reader, set }) => {
    for (const pool of [null, 0, '', false]) {
      await set({ pool })
      expect(reader.get('pool')).toBe(pool)
    }
  }))

// apollo#4006, apollo#2717
test('a removed scope leaves the reader and its local copy', () =>
  withReader(async ({ world, config, reader, set }) => {
    await set({ pool: 2 })
    await config.remove('api')
    await settle(world)
    expect(reader.get('pool')).toBe(1)
    expect((await new LocalCopyFile(world, 'copy').read('api'))?.records).toEqual({
      global: expect.anything(),
    })
  }))

// apollo#5502
test('a scope that is removed and made again at once is followed, although its numbers start over', () =>
  withReader(async ({ config, reader, set }) => {
    for (const pool of [2, 3]) await set({ pool })
    await config.remove('api')
    await set({ pool: 4 })
    expect([reader.version, reader.get('pool')]).toEqual([1, 4])
  }))

// apollo#5435
test('a name with a trailing space or line break is refused', () =>
  withReader(async ({ config }) => {
    for (const name of ['api ', 'api\n']) expect(() => config.open(name)).toThrow('service is')
  }))

// apollo#1677
test('a staged value stays when the layer below it has had the same value', () =>
  withReader(async ({ world, config, reader }) => {
    await config.set('api', { pool: 2 }, { ...by, release: { match: { zone: 'north' } } })
    for (const pool of [2, 3]) await config.set('*', { pool }, by)
    await settle(world)
    expect(reader.current).toMatchObject({ globalVersion: 3, values: { pool: 2 } })
  }))

test.each([
  ['set', { pool: 1 }],
  ['unset', ['pool']],
  ['change', { set: { pool: 1 } }],
  ['rollback', 1],
  ['promote', undefined],
] as const)('%s without options asks for an author', (method, argument) =>
  simulate(async (app) => {
    const config = new ConfigService(app)
    const call = config[method].bind(config) as (...given: unknown[]) => Promise<unknown>
    await expect(call('orders', argument)).rejects.toThrow('author is undefined')
  }),
)
