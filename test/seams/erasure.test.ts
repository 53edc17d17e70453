import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { openCounters } from '../../src/blocks/actors/actors.test-support.ts'
import { Althing } from '../../src/blocks/althing.ts'
import { openLocalStore } from '../../src/blocks/open-stores.ts'
import { prefixRange } from '../../src/core/base/bytes.ts'
import { simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import type { Store } from '../../src/core/contracts/store.ts'

async function keysWith(store: Store, text: string): Promise<string[]> {
  const { kvs } = await store.range(prefixRange('/'))
  return kvs.filter(({ value }) => Buffer.from(value).includes(text)).map(({ key }) => key)
}

test.each([false, true])('an erased actor leaves no result, and repeats no call (spread: %s)', (isSpread) =>
  simulate(async (app) => {
    const home = await openLocalStore({ world: app.world })
    Object.defineProperty(home, 'capabilities', { value: { ...home.capabilities, durability: 'disk' } })
    const parts = { ...app, openHome: async () => home }
    const counters = openCounters(parts, { run: (_, text) => text, partitions: 1 })
    await counters.host()
    const say = (id: string, key: number, text: string) => counters.call(id, 'run', text, { key: `${key}` })
    for (let key = 0; key < 40; key++) {
      if (key === 3 && isSpread) await counters.setHomes(['other'])
      await Promise.all([
        say('ada', key, 'diagnosis'),
        say('bob', key, 'diagnosis'),
        say('adam', key, 'public'),
      ])
    }
    await counters.destroy('adam')
    await Promise.all(['ada', 'bob'].map((id) => counters.destroy(id, { erase: true })))
    for (const store of [app.store, home]) expect(await keysWith(store, 'diagnosis')).toEqual([])
    for (const key of [0, 39, 1, 38]) {
      if (key === 1) await sleep(app.world, 100_000)
      await expect(say('ada', key, 'again')).rejects.toMatchObject({ code: 'not-found' })
      expect(await say('adam', key, 'again')).toBe('public')
    }
    expect(await say('ada', 40, 'new')).toBe('new')
    await expect(counters.destroy('ada', { erase: 'yes' as never })).rejects.toThrow('true or false')
  }),
)

test('reads a stored erased result, and the stored index of a result', () =>
  simulate(async (app) => {
    const hash = (text: string) => createHash('sha256').update(text).digest('base64url')
    const sample = {
      [hash('ada\vget\v1')]: ' null',
      [hash('ada\vget\v2')]: '7',
      [`.${hash('ada').slice(0, 22)}.${hash('ada\vget\v2')}`]: '',
    }
    for (const [key, text] of Object.entries(sample))
      await app.store.txn({
        then: [{ op: 'put', key: `/althing/actors/counters/results/${key}`, value: Buffer.from(text) }],
      })
    const counters = openCounters(app, { keepKeysFor: '1d' })
    await counters.host()
    const get = (key: string) => counters.call('ada', 'get', undefined, { key }).catch(({ code }) => code)
    expect([await get('1'), await get('2')]).toEqual(['not-found', 7])
    await counters.destroy('ada', { erase: true })
    expect(await get('2')).toBe('not-found')
  }))

test('an ended workflow is erased with its children and replies, and a running one is not', () =>
  simulate(async ({ store, world }) => {
    const { workflows } = new Althing(store, world)
    const child = workflows.open('child', (saga, text: string) =>
      saga.step('copy', () => text.repeat(20_000)),
    )
    const parent = workflows.open('parent', async (saga, text: string) => {
      await saga.child('child', child, text)
      await (await saga.waitForUpdate('show')).reply(text)
      await saga.waitFor('never')
    })
    await child.run('public', { id: 'other' })
    await parent.start('diagnosis', { id: '1' })
    await parent.update('1', 'show')
    await expect(parent.erase('1')).rejects.toMatchObject({ code: 'conflict' })
    await parent.terminate('1')
    expect([await parent.erase('1'), await parent.erase('1')]).toEqual([true, false])
    expect(await keysWith(store, 'diagnosis')).toEqual([])
    expect(await child.result('other')).toContain('public')
    expect(await parent.start('new', { id: '1' })).toMatchObject({ isNew: true })
  }))
