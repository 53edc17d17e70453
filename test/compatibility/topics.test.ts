// Folders with topics and a stream job that earlier releases have written: see `record-topics.ts`.
import { readdirSync } from 'node:fs'
import { open } from 'althing'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { readStored, storedFile, unpackFolder } from './stored-data.ts'
import { runTotals } from './topic-contents.ts'

afterAll(removeScratchFolders)

test.each(readdirSync(storedFile('topics')))(
  'the folder %s opens with its topics, and its job goes on',
  async (name) => {
    const folder = scratchFolder('topics')
    unpackFolder(readStored(`topics/${name}`), folder)
    await using althing = await open(`file:${folder}`)
    const orders = althing.topics.open<number>('orders')
    const found = []
    for await (const { offset, data, key, headers } of orders.read({ until: 'end' }))
      found.push([offset, data, key, headers])
    const kept = Array.from({ length: 18 }, (_, i) => i + 2)
    expect(found).toEqual(kept.map((n) => [n, n, n % 2 === 0 ? 'even' : 'größe', { n: `${n}` }]))
    expect(await orders.describe()).toMatchObject({
      retentionBytes: 2 ** 30,
      partitions: [{ start: 2, end: 21 }],
    })
    expect((await orders.lag('billing')).partitions).toMatchObject([{ committed: 17 }])
    expect(await althing.streams.state('totals', 'seen', 'even')).toEqual(
      new Set(kept.filter((n) => n % 2 === 0)),
    )

    await orders.publish(100, { key: 'even' })
    for (const [job, options, offset] of [
      ['totals', {}, 18],
      ['again', { savepoint: 'kept' }, 0],
    ] as const) {
      await using _job = await runTotals(althing, job, options)
      const reading = althing.topics.open(job).read({ from: { offsets: { 0: offset } } })
      const results = reading[Symbol.asyncIterator]()
      expect((await results.next()).value).toMatchObject({ key: 'even', data: 10 })
      await results.return?.()
    }
  },
)
