import { progressAt } from '../../../src/blocks/streams/running/progress.ts'
import { readShuffled, RecordWriter } from '../../../src/blocks/streams/running/shuffle-format.ts'
import { type FuzzTarget, refusal } from '../fuzz-target.ts'

const values = [
  1.5,
  'größe',
  { list: [1n, null], at: new Date(0) },
  new Map([['a', new Set([Buffer.of(1)])]]),
]

/** What one stage of a stream job reads of another. Runs have checksums: `keyed-state.test.ts` changes each of their bytes. */
export function streamTargets(): FuzzTarget[] {
  const seeds = values.map((data) => {
    const writer = new RecordWriter()
    for (const origin of ['ann', { topic: 'clicks', partition: 1, offset: 7 }])
      writer.add({ key: 'zoë', data, timeMs: 1e12, clockMs: 1e12 + 5, origin, count: 2 })
    return writer.finish(1, progressAt(1e12))
  })
  const run = (input: Buffer): string => {
    try {
      return `accepted ${Math.min(9, readShuffled(input).events.length)} events`
    } catch (error) {
      return refusal(error, ['corrupt'])
    }
  }
  return [{ name: 'stream-record', area: 'wire', share: 1, maxInputBytes: 600, seeds, run }]
}
