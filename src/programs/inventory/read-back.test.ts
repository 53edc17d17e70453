import { expect, test } from 'vitest'
import { open } from '../../index.ts'
import { readBack } from './read-back.ts'

test('counts the data of each block, and names what cannot be read', async () => {
  const althing = await open('memory:')
  const { raw, world } = althing
  const blobs = await raw.openBlobs?.()
  try {
    await althing.files.write('/a', 'abc')
    await althing.counters.add('c')
    await althing.topics.open('orders').publish(1)
    await althing.locks.acquire('l')
    await althing.store.put('k', 1)
    const { holdings, problems } = await readBack(raw, world)
    expect(problems).toEqual([])
    expect(Object.fromEntries(holdings.map((each) => [each.owner, each]))).toMatchObject({
      user: { keys: 1, bytes: 2 },
      counters: { keys: 1, processKeys: 0 },
      locks: { processKeys: 1 },
      topics: { topics: ['orders'] },
      files: { blobs: 1 },
    })

    await raw.txn({ then: [{ op: 'put', key: '/althing/counters/c', value: Buffer.from('{') }] })
    for (const { key } of (await blobs?.list())?.blobs ?? []) await blobs?.delete(key)
    expect((await readBack(raw, world)).problems).toEqual([
      expect.stringContaining('key /althing/counters/c'),
      expect.stringContaining('files: /a'),
    ])
    expect((await readBack(raw, world, { without: ['blobs'] })).problems).toHaveLength(1)
  } finally {
    await blobs?.close()
    await althing.close()
  }
})
