import { crc32, deflateSync } from 'node:zlib'
import type { SeededRandom } from './seeded-random.ts'

const [width, height] = [320, 120]

/** A PNG of waves in colours that are drawn at random: what an agent has instead of a camera. */
export function drawing(random: SeededRandom): Buffer<ArrayBuffer> {
  const [across, down] = [20 + random.below(60), 10 + random.below(30)]
  const phases = [0, 0, 0].map(() => random.float() * 2 * Math.PI)
  const palette = Buffer.alloc(3 * 256).map((_, i) => 150 + 90 * Math.sin(i / 200 + (phases[i % 3] ?? 0)))
  // Each row begins with a 0, for "no filter".
  const rows = Buffer.alloc(height * (1 + width))
  for (let y = 0; y < height; y++)
    for (let x = 1; x <= width; x++)
      rows[y * (1 + width) + x] = 128 + 127 * Math.sin(y / down + 2 * Math.sin(x / across))
  const head = Buffer.concat([number(width), number(height), Buffer.of(8, 3, 0, 0, 0)])
  return Buffer.concat([
    Buffer.from('\x89PNG\r\n\x1a\n', 'latin1'),
    chunk('IHDR', head),
    chunk('PLTE', palette),
    chunk('IDAT', deflateSync(rows)),
    chunk('IEND', Buffer.of()),
  ])
}

function chunk(type: string, data: Uint8Array): Buffer {
  const summed = Buffer.concat([Buffer.from(type), data])
  return Buffer.concat([number(data.length), summed, number(crc32(summed))])
}

function number(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value)
  return bytes
}
