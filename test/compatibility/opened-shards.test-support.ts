import { open } from 'althing'
import type { World } from 'althing/contracts'
import { expect } from 'vitest'
import { recordedKeys, recordedStores, urlOf } from './shard-contents.ts'

/** Keys are asked for one by one, so each must lie in the shard where this release looks for it. */
export async function expectStores(url: string, world?: World, token?: string): Promise<void> {
  for (const settings of recordedStores) {
    await using althing = await open(urlOf(url, settings), { world, timeout: '1m' })
    const { store, shards } = althing
    const { boundaries: _boundaries, count = 2, ...kept } = settings
    const read =
      token === undefined ? {} : ({ consistency: 'session', session: shards.session(token) } as const)
    const items = await Promise.all(recordedKeys.map((key) => store.get(key, read)))
    expect(items.map((item) => item?.value)).toEqual([...recordedKeys.keys()])
    expect(await store.get('gone')).toBeUndefined()
    expect(await store.put('a', 'new')).toBeGreaterThan(items[0]?.modRevision ?? 0)
    const status = await shards.describe(settings.name)
    expect(status.settings).toMatchObject(kept)
    expect(status.shards).toHaveLength(settings.name === 'hashed' ? count + 1 : count)
    if (settings.name !== 'hashed') continue
    const [first = 0, second = 0] = status.shards.map(({ id }) => id)
    await shards.merge('hashed', first, second)
    expect((await shards.wait('hashed')).shards).toHaveLength(count)
  }
}
