import * as nodeCrypto from 'node:crypto'
import { expect, test } from 'vitest'
import { SeededRandom } from '../../world/seeded-random.ts'
import { Buffer as StandIn } from './buffer.ts'
import * as standInCrypto from './crypto.ts'

/** Every member of the stand-ins, on a view that starts inside its memory. */
function exercise(
  Bytes: typeof Buffer,
  crypto: typeof nodeCrypto,
  bytes: Uint8Array,
  other: Uint8Array,
): unknown[] {
  const view = Bytes.from(bytes.slice().buffer, 3, 12)
  const [latin1, hex] = [view.toString('latin1', 1, 9), view.toString('hex')]
  const written = Bytes.alloc(48)
  const ends = [
    written.writeUInt32LE(view.readUInt32LE(1), 2),
    written.writeDoubleLE(view.readUIntLE(2, 6), 6),
    written.write(latin1, 14, 'latin1'),
    written.write(latin1, 22, 'utf8'),
  ]
  view.copy(written, 40, 2, 7)
  const arrays = [
    written,
    Bytes.concat([Bytes.from(hex, 'hex'), Bytes.from(latin1), Bytes.from(other)]),
    crypto.hash('sha1', latin1, 'buffer'),
    crypto.createHash('sha256').update(view).digest(),
  ]
  return [
    [
      ends,
      view.readUInt16BE(1),
      view.readBigUInt64BE(2),
      Bytes.byteLength(latin1),
      Bytes.from(latin1).toString(),
    ],
    [Bytes.compare(view, other), Bytes.compare(view.subarray(0, 4), view), Bytes.compare(view, view)],
    [Bytes.isBuffer(view), Bytes.isBuffer(Uint8Array.from(other))],
    arrays.map((array) => [...array]),
    crypto.hash('sha256', view, 'binary'),
  ]
}

test('the stand-ins for Buffer and node:crypto answer as the originals do', () => {
  const random = new SeededRandom('bytes')
  for (let round = 0; round < 100; round++) {
    const [bytes, other] = [random.bytes(16), random.bytes(random.integer(0, 3))]
    expect(exercise(StandIn as never, standInCrypto as never, bytes, other)).toEqual(
      exercise(Buffer, nodeCrypto, bytes, other),
    )
  }
})
