import { readShuffled, ShuffleWriter } from '../../../src/blocks/streams/running/shuffle.ts'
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
    const writer = new ShuffleWriter('topic', 1, [0])
    for (const key of ['ann', 'zoë']) writer.add({ key, timeMs: 1e12, clockMs: 1e12 + 5, data })
    return writer.take(1e12)[0]?.records[0]?.value as Uint8Array
  })
  const run = (input: Buffer): string => {
    try {
      return `accepted ${Math.min(9, readShuffled(input).events.length)} events`
    } catch (error) {
      return refusal(error, ['corrupt'])
    }
  }
  return [{ name: 'stream-record', area: 'wire', share: 1, inputBytesMax: 600, seeds, run }]
}
