import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { bytesFromText, textFromBytes } from '../core/base/bytes.ts'
import { simulate } from '../core/block/test-bed.test-support.ts'
import { limitsOf } from '../core/contracts/store.ts'
import { asStored } from '../core/encryption/encrypted-store.ts'
import { Althing, open, type OpenOptions } from './althing.ts'
import { masked } from './encrypted-stores.ts'
import { clientWith, k1, k2, keysShowing, resealWith } from './encryption.test-support.ts'

const denied = { code: 'permission-denied' }

test("the store's values are sealed, and reads, watches and conditions see them plain", () =>
  simulate(async (app) => {
    const { store, raw } = await clientWith(app, k1)
    const changes = raw.watch({ key: 'a', previous: true })[Symbol.asyncIterator]()
    await changes.next()
    await store.put('a', 'SECRET 1')
    await store.put('a', 'SECRET 2')
    expect(await keysShowing(raw)).toEqual([])
    await changes.next()
    const [first, second] = [bytesFromText('"SECRET 1"'), bytesFromText('"SECRET 2"')]
    const [event] = (await changes.next()).value.events
    expect([event.previous.value, event.kv.value].map(textFromBytes)).toEqual(
      [first, second].map(textFromBytes),
    )
    const ifEqual = (value: Uint8Array) =>
      raw.txn({
        compare: [{ target: 'value', key: 'a', op: '=', value }],
        then: [{ op: 'put', key: 'then', value }],
        else: [{ op: 'put', key: 'else', value }],
      })
    expect([await ifEqual(first), await ifEqual(second)]).toMatchObject([
      { succeeded: false },
      { succeeded: true },
    ])
    expect([await store.get('else'), await store.get('then')]).toMatchObject([
      { value: 'SECRET 1' },
      { value: 'SECRET 2' },
    ])
    expect(await keysShowing(raw)).toEqual([])
  }))

test('conditions on sealed values stay atomic among racing clients', () =>
  simulate(async (app) => {
    const clients = await Promise.all([1, 2, 3].map(() => clientWith(app, k1)))
    const { store } = await clientWith(app, k1)
    await store.put('count', 0)
    await Promise.all(
      clients.map(async ({ store }) => {
        for (let added = 0; added < 10;) {
          const count = (await store.get('count'))?.value as number
          const change = store
            .transaction()
            .if('count', 'value', '=', count)
            .thenPut('count', count + 1)
          if ((await change.commit()).succeeded) added += 1
        }
      }),
    )
    expect((await store.get('count'))?.value).toBe(30)
  }))

test('a value of the largest size still fits', () =>
  simulate(async (app) => {
    const { raw } = await clientWith(app, `${'k'.repeat(64)}${k1.slice(2)}`)
    const value = new Uint8Array(limitsOf(raw.capabilities).valueBytesMax)
    await raw.txn({ then: [{ op: 'put', key: 'a', value }] })
    expect((await raw.range({ key: 'a' })).kvs[0]?.value).toHaveLength(value.length)
  }))

test('a value with any changed byte, or in another place, does not open', () =>
  simulate(async (app) => {
    const { store } = await clientWith(app, k1)
    await store.put('a', 'SECRET')
    const value = (await app.store.range({ key: 'a' })).kvs[0]?.value as Uint8Array
    await app.store.txn({ then: [{ op: 'put', key: 'b', value }] })
    await expect(store.get('b')).rejects.toThrow(/could not decrypt key b .*changed or moved/)
    // Without its mark, a value counts as plain.
    for (let at = 6; at < value.length; at++) {
      await app.store.txn({
        then: [{ op: 'put', key: 'a', value: Uint8Array.from(value).with(at, Number(value[at]) ^ 1) }],
      })
      await expect(store.get('a')).rejects.toThrow(/could not decrypt|does not have/)
    }
  }))

test('a running process without the key stops writing values, and an operator sees placeholders', () =>
  simulate(async (app) => {
    const without = await clientWith(app)
    await without.store.put('old', 1)
    await (await clientWith(app, k1)).store.put('a', 'SECRET')
    await expect(without.store.get('a')).rejects.toMatchObject(denied)
    await expect(without.store.put('b', 'SECRET')).rejects.toMatchObject(denied)
    await (await without.locks.acquire('still')).release()
    const operator = new Althing(masked(app.store, app.world), app.world)
    expect([await operator.store.get('a'), await operator.store.get('old')]).toMatchObject([
      { value: '[encrypted]' },
      { value: 1 },
    ])
    await expect(operator.store.put('a', '[encrypted]')).rejects.toMatchObject(denied)
  }))

test('resealing moves values to the newest key or back to plain, and never takes a write back', () =>
  simulate(async (app) => {
    const early = await clientWith(app, `none,${k1},${k2}`)
    const names = Array.from({ length: 70 }, (_, index) => `key ${index}`)
    for (const name of names) await early.store.put(name, 'SECRET 0')
    expect(await keysShowing(app.store)).toHaveLength(70)
    for (const [round, keys] of [`${k1},${k2}`, `${k2},${k1}`, `none,${k1},${k2}`].entries()) {
      const client = await clientWith(app, keys)
      const resealing = resealWith(client)
      for (const name of names.slice(round * 10, round * 10 + 10)) await client.store.put(name, 'SECRET 1')
      expect(await resealing).toEqual({ [`store ${['k1', 'k2', 'plain'][round]}`]: 70 })
      expect(await keysShowing(app.store)).toHaveLength(round === 2 ? 70 : 0)
    }
    expect(await keysShowing(app.store, 'SECRET 1')).toHaveLength(30)
  }))

test('open() refuses a missing or wrong key', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'althing-keys-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const use = async (keys?: string) =>
    (await open(`file:${folder}`, keys === undefined ? {} : { encryption: { keys } })).close()
  await use(k1)
  await expect(use()).rejects.toThrow(/this store is encrypted with the key "k1".*ALTHING_ENCRYPTION_KEYS/)
  await expect(use(k2)).rejects.toThrow(/uses the encryption key "k1", but this process does not have it/)
  await expect(use(k2.replace('k2', 'k1'))).rejects.toThrow(/has another key under that id/)
  await use(`# newest first\r\n${k2}\r\n${k1}\r\n`)
})

test('a client on a bare store takes the keys of the environment, and writes nothing without them', async () => {
  const owner = await open('memory:')
  const bare = asStored(owner.raw)
  vi.stubEnv('ALTHING_ENCRYPTION_KEYS', k1)
  const keyed = new Althing(bare, owner.world)
  vi.unstubAllEnvs()
  await keyed.store.put('a', 'SECRET')
  expect(await keysShowing(bare)).toEqual([])
  const keyless = new Althing(bare, { ...owner.world, logger: { log() {} } })
  await expect(keyless.store.put('b', 'SECRET')).rejects.toMatchObject(denied)
  await Promise.all([keyed.close(), keyless.close(), owner.close()])
})

test.each([
  [k1, /encryption is "string", but must be an object with keys/],
  [{ keys: undefined }, /encryption.keys is "undefined"/],
  [{ keys: '' }, /encryption.keys is "empty"/],
  [{ keys: `${k1},${k2.slice(0, -4)}` }, /malformed \(key 2\)/],
  [{ keys: [k1] }, /malformed \(key 1\)/],
  [{ keys: `${k1},${k1}` }, /unique ids/],
  [{ key: k1 }, /key is not an option/],
])('a malformed option is refused, and the message shows no key: %#', async (encryption, message) => {
  const error = await open('memory:', { encryption } as OpenOptions).catch((error: Error) => error)
  expect(String(error)).toMatch(message)
  expect(String(error)).not.toMatch(/AQEBAQ|AgICAg/)
})
