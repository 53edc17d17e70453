import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { maxTimeMs } from '../stream-event.ts'
import { readShuffled, RecordWriter } from './shuffle-format.ts'

const time = fc.integer({ min: 0, max: maxTimeMs })
const key = fc.string({ unit: 'grapheme', maxLength: 4 })
const name = fc.oneof({ weight: 60, arbitrary: key }, fc.constantFrom('__proto__', 'toJSON', 'constructor'))
const leaf = fc.oneof(
  fc.integer(),
  key,
  fc.bigInt(),
  fc.constantFrom(undefined, null, new Set([new Map([[1, 2]])])),
)
const objectOf = (values: fc.Arbitrary<unknown>) =>
  fc.array(fc.tuple(name, values), { maxLength: 3 }).map(Object.fromEntries)
const event = fc.record(
  {
    key,
    data: fc.oneof(
      leaf,
      objectOf(leaf),
      objectOf(objectOf(leaf)),
      fc.constant({ page: 'home', at: { n: 1 } }),
    ),
    timeMs: time,
    clockMs: time,
    origin: fc.oneof(
      key,
      fc.record({ topic: fc.constantFrom('a', 'b'), partition: fc.nat(1), offset: time }),
    ),
    count: fc.nat(),
  },
  { requiredKeys: ['key', 'data', 'timeMs', 'clockMs', 'origin'] },
)

test('events of hundreds of shapes come out of a record as they went in, also after one was refused', async () => {
  const progress = { watermarkMs: 1, readMs: 2, aheadMs: 3, quietMs: 4 }
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 300, size: 'max' }), fc.nat(600), (events, refusedAt) => {
      const writer = new RecordWriter()
      for (const [i, each] of events.entries()) {
        if (i === refusedAt)
          expect(() => writer.add({ ...each, data: { fresh: 1, run() {} } })).toThrow('a function')
        writer.add(each)
      }
      expect(readShuffled(writer.finish(99, progress))).toEqual({ sender: 99, progress, events })
    }),
    { numRuns: 30 },
  )
})
