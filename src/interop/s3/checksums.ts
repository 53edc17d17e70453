// The checksum algorithms of S3, and how the CRCs of an upload's parts combine to that of the whole object. A CRC is
// the
// remainder of a polynomial division, with one bit for each coefficient. So adding is XOR, and `timesX` is a shift.
import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { notOffered } from './s3-error.ts'

export const checksumNames = ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'] as const
export type ChecksumName = (typeof checksumNames)[number]

export interface Digester {
  update(bytes: Uint8Array): unknown
  digest(): Buffer
}

/** A CRC that takes the lowest bit first, starts with all ones, and is inverted at its end. */
interface Crc {
  readonly bytes: number
  readonly polynomial: bigint
  /** For each byte value, the low and the high 32 bits of its remainder. */
  readonly table: Int32Array
}

const crcs: Partial<Record<ChecksumName, Crc>> = {
  crc32: crcOf(4, 0xedb88320n),
  crc32c: crcOf(4, 0x82f63b78n),
  crc64nvme: crcOf(8, 0x9a6c9329ac4bc9b5n),
}

export function checksumHeader(name: ChecksumName): string {
  return `x-amz-checksum-${name}`
}

/** Finds an algorithm by its name, such as `CRC32`, or by its header. */
export function checksumNamed(text: string): ChecksumName {
  const name = checksumNames.find((each) => [each, checksumHeader(each)].includes(text.toLowerCase()))
  if (name === undefined) throw notOffered(`the checksum ${text}`)
  return name
}

export function isCrc(name: ChecksumName): boolean {
  return name in crcs
}

export function digesterOf(name: ChecksumName): Digester {
  const crc = crcs[name]
  if (crc === undefined) return createHash(name)
  const lowAndHigh = Int32Array.of(-1, crc.bytes === 8 ? -1 : 0)
  return {
    update(bytes) {
      // Node.js has only this one built in.
      if (name === 'crc32') lowAndHigh[0] = ~crc32(bytes, ~(lowAndHigh[0] as number) >>> 0)
      else updateCrc(crc.table, lowAndHigh, bytes)
    },
    digest() {
      const digest = Buffer.alloc(8)
      digest.writeInt32BE(~(lowAndHigh[1] as number), 0)
      digest.writeInt32BE(~(lowAndHigh[0] as number), 4)
      return digest.subarray(-crc.bytes)
    },
  }
}

/** Computes the CRC of all parts. Appending a part multiplies the CRC so far by its `shiftFactor`, and adds its CRC. */
export function joinedCrc(
  name: ChecksumName,
  parts: readonly { readonly digest: Buffer; readonly size: number }[],
): Buffer {
  const crc = crcs[name] as Crc
  const shifts = new Map(
    [...new Set(parts.map(({ size }) => size))].map((size) => [size, shiftFactor(crc, size)]),
  )
  let sum = 0n
  for (const { digest, size } of parts)
    sum = product(crc, sum, shifts.get(size) as bigint) ^ BigInt(`0x${digest.toString('hex')}`)
  return Buffer.from(sum.toString(16).padStart(2 * crc.bytes, '0'), 'hex')
}

function crcOf(bytes: number, polynomial: bigint): Crc {
  const table = new Int32Array(512)
  for (let byte = 0; byte < 256; byte++) {
    let value = BigInt(byte)
    for (let bit = 0; bit < 8; bit++) value = timesX(polynomial, value)
    table.set([Number(value & 0xffffffffn), Number(value >> 32n)], 2 * byte)
  }
  return { bytes, polynomial, table }
}

function updateCrc(table: Int32Array, lowAndHigh: Int32Array, bytes: Uint8Array): void {
  let low = lowAndHigh[0] as number
  let high = lowAndHigh[1] as number
  for (let i = 0; i < bytes.length; i++) {
    const at = ((low ^ (bytes[i] as number)) & 0xff) << 1
    low = ((low >>> 8) | (high << 24)) ^ (table[at] as number)
    high = (high >>> 8) ^ (table[at + 1] as number)
  }
  lowAndHigh.set([low, high])
}

function timesX(polynomial: bigint, value: bigint): bigint {
  return (value >> 1n) ^ ((value & 1n) * polynomial)
}

/** Multiplies two polynomials modulo the CRC's. The highest bit stands for x^0. */
function product({ bytes, polynomial }: Crc, a: bigint, b: bigint): bigint {
  let sum = 0n
  let term = b
  for (let bit = 1n << BigInt(8 * bytes - 1); bit > 0n; bit >>= 1n) {
    if ((a & bit) !== 0n) sum ^= term
    term = timesX(polynomial, term)
  }
  return sum
}

/** Returns x^(8 × length), modulo the CRC's polynomial, by repeated squaring. */
function shiftFactor(crc: Crc, length: number): bigint {
  let power = 1n << BigInt(8 * crc.bytes - 1) // x^0
  let square = power >> 8n // x^8
  for (let left = length; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) power = product(crc, power, square)
    square = product(crc, square, square)
  }
  return power
}
