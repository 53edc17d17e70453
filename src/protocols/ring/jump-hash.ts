import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'

/** The largest bucket count that {@link jumpHash} accepts. */
export const jumpBucketsMax = 2 ** 31 - 1

/** The multiplier of the paper's generator, 2862933555777941757, in two halves. */
const multiplierHigh = 0x27bb2ee6
const multiplierLow = 0x87b0b0fd

/**
 * Maps a key to a bucket from 0 to `buckets - 1` with jump consistent hash (Lamping and Veach, 2014). Adding
 * a bucket moves only the keys that it receives. Only the last bucket can be removed, so use it for numbered
 * shards rather than servers that may fail.
 *
 * `key` is a hash: a non-negative safe integer, or a bigint whose low 64 bits are used.
 */
export function jumpHash(key: number | bigint, buckets: number): number {
  wholeNumber('buckets', buckets, 1, jumpBucketsMax)
  if (typeof key === 'number' && !(Number.isSafeInteger(key) && key >= 0))
    throw invalidArgument('key', key, 'a bigint, or a whole number from 0 to 2^53 - 1')
  let high = typeof key === 'bigint' ? Number((key >> 32n) & 0xffffffffn) : Math.floor(key / 2 ** 32)
  let low = typeof key === 'bigint' ? Number(key & 0xffffffffn) : key % 2 ** 32
  let bucket = 0
  for (let next = 0; next < buckets;) {
    bucket = next
    // The paper's `key = key * multiplier + 1`, in 32-bit halves, since bigints are slow.
    const carried = highOfProduct(low, multiplierLow)
    high = (carried + Math.imul(high, multiplierLow) + Math.imul(low, multiplierHigh)) >>> 0
    low = Math.imul(low, multiplierLow) >>> 0
    low = (low + 1) >>> 0
    if (low === 0) high = (high + 1) >>> 0
    next = Math.floor((bucket + 1) * (2 ** 31 / ((high >>> 1) + 1)))
  }
  return bucket
}

/** The upper 32 bits of the product of two 32-bit numbers. */
function highOfProduct(a: number, b: number): number {
  const aHigh = a >>> 16
  const aLow = a & 0xffff
  const bHigh = b >>> 16
  const bLow = b & 0xffff
  const middle = aHigh * bLow + ((aLow * bLow) >>> 16)
  const other = aLow * bHigh + (middle & 0xffff)
  return aHigh * bHigh + Math.floor(middle / 65_536) + Math.floor(other / 65_536)
}
