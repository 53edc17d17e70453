import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { prefixRange } from '../../../core/base/bytes.ts'
import { simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { BusService } from '../bus.ts'
import { livePrefix } from '../bus-keys.ts'
import { type ChunkGroup, chunksOfGroups, joinedChunks } from './joined-chunks.ts'

test('any chunks read back from their groups as they were written', async () => {
  const text = fc.string({
    unit: fc.constantFrom('"', '\\', ':', '}', '{', '\t', 'a', '\ud83e'),
    maxLength: 4,
  })
  const field = fc.constantFrom('delta', '7', '"', '__proto__')
  const start = fc.constantFrom({}, { id: 'a' }, { id: 'b' }, { meta: { n: 1 } })
  const run = fc
    .tuple(start, field, fc.array(text, { maxLength: 4 }))
    .map(([fields, name, texts]) => texts.map((each) => ({ ...fields, [name]: each })))
  let joined = 0
  await fc.assert(
    fc.property(
      fc.array(fc.oneof(run, fc.array(fc.oneof(text, fc.jsonValue()), { maxLength: 1 }))),
      (runs) => {
        const written = runs.flat().map((chunk) => JSON.stringify(chunk))
        const groups = joinedChunks(written)
        if (groups === undefined) return
        joined++
        const read = chunksOfGroups(JSON.parse(`[${groups}]`) as ChunkGroup[])
        expect(read.map((chunk) => JSON.stringify(chunk))).toEqual(written)
      },
    ),
    { seed: 1, numRuns: 500 },
  )
  expect(joined).toBeGreaterThan(100)
})

test('deltas are stored in groups, and another process follows, resumes and continues them', () =>
  simulate(async (app) => {
    const words = Array.from({ length: 170 }, (_, n) => ({ type: 'text-delta', id: 't', delta: `word${n} ` }))
    const chunks = [...words, { at: new Date(1) }, { at: new Date(2) }, { at: new Date(3) }]
    const live = new BusService(app).live<object>('a')
    const other = new BusService(app).live<object>('a')
    const follow = async (after?: string) => {
      const events = []
      for await (const event of other.follow({ after })) if (event.type === 'chunk') events.push(event)
      return events
    }
    const following = follow()
    await live.produce(
      {},
      async ({ write }) => {
        for (const chunk of chunks) await sleep(app.world, 5).then(() => write(chunk))
      },
      { append: true },
    )
    const { kvs } = await app.store.range(prefixRange(livePrefix))
    await other.produce({}, ({ write }) => write({}), { append: true, end: true })
    const events = await following
    expect(events.map(({ data }) => data)).toEqual([...chunks, {}])
    expect(await follow(events[20]?.id)).toEqual(events.slice(21))
    const stored = Buffer.concat(kvs.map(({ value }) => value))
    expect(stored.length).toBeLessThan(JSON.stringify(chunks).length / 3)
  }))
