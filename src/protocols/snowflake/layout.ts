import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'

/**
 * The fields of a Snowflake ID, from the highest bits: time, data center, worker and sequence. They total at
 * most 63 bits, so an ID fits a signed 64-bit integer.
 */
export interface SnowflakeLayout {
  /** The time from which timestamps count, in Unix milliseconds. Default: 2024-01-01 UTC. */
  readonly epochMs: number
  /** The number of bits for the millisecond timestamp. Default: 41. */
  readonly timeBits: number
  /** The number of bits for the data center. Default: 5. */
  readonly datacentreBits: number
  /** The number of bits for the worker ID. Default: 5. */
  readonly workerBits: number
  /** The number of bits for the sequence within a millisecond. Default: 12. */
  readonly sequenceBits: number
}

/** The default Snowflake layout. Its timestamps last from 2024 until September 2093. */
export const defaultLayout: SnowflakeLayout = {
  // 2024-01-01T00:00:00Z
  epochMs: 1_704_067_200_000,
  timeBits: 41,
  datacentreBits: 5,
  workerBits: 5,
  sequenceBits: 12,
}

/** The decoded fields of a Snowflake ID. */
export interface SnowflakeParts {
  /** Milliseconds since the layout's epoch. */
  readonly time: number
  /** The data center number. */
  readonly datacentre: number
  /** The worker ID within the data center. */
  readonly worker: number
  /** The ID's sequence number within its millisecond. */
  readonly sequence: number
}

/** The largest Snowflake ID, 2^63 - 1. */
export const snowflakeMax = 2n ** 63n - 1n
const textChars = 19

/** Fills in the default layout. Throws `invalid-argument` if a width is out of range, or they total over 63 bits. */
export function layoutOf(layout: Partial<SnowflakeLayout> = {}): SnowflakeLayout {
  const given = Object.entries(layout).filter(([, value]) => value !== undefined)
  const full = { ...defaultLayout, ...(Object.fromEntries(given) as Partial<SnowflakeLayout>) }
  wholeNumber('timeBits', full.timeBits, 30, 48)
  wholeNumber('datacentreBits', full.datacentreBits, 0, 12)
  wholeNumber('workerBits', full.workerBits, 0, 14)
  wholeNumber('sequenceBits', full.sequenceBits, 0, 22)
  if (!Number.isSafeInteger(full.epochMs) || full.epochMs < 0)
    throw invalidArgument('epochMs', full.epochMs, 'whole milliseconds since 1970')
  const total = layoutBits(full)
  if (total > 63) throw invalidArgument('layout', total, 'at most 63 bits in total')
  return full
}

export function layoutBits({ timeBits, datacentreBits, workerBits, sequenceBits }: SnowflakeLayout): number {
  return timeBits + datacentreBits + workerBits + sequenceBits
}

/** Builds an ID from its fields, which must fit their widths. */
export function composeSnowflake(layout: SnowflakeLayout, parts: SnowflakeParts): bigint {
  const node = parts.datacentre * 2 ** layout.workerBits + parts.worker
  const time = BigInt(parts.time) << BigInt(layoutBits(layout) - layout.timeBits)
  return time | (BigInt(node) << BigInt(layout.sequenceBits)) | BigInt(parts.sequence)
}

/** Splits a Snowflake ID into its fields. Throws `invalid-argument` if it does not fit the layout. */
export function parseSnowflake(id: bigint | string, layout: SnowflakeLayout = defaultLayout): SnowflakeParts {
  const value = snowflakeOf(id)
  const node = Number(
    (value >> BigInt(layout.sequenceBits)) & (2n ** BigInt(layout.datacentreBits + layout.workerBits) - 1n),
  )
  const time = value >> BigInt(layoutBits(layout) - layout.timeBits)
  if (time >= 2n ** BigInt(layout.timeBits))
    throw invalidArgument('id', value, `below 2^${layoutBits(layout)}, the width of its layout`)
  return {
    time: Number(time),
    datacentre: Math.floor(node / 2 ** layout.workerBits),
    worker: node % 2 ** layout.workerBits,
    sequence: Number(value & (2n ** BigInt(layout.sequenceBits) - 1n)),
  }
}

/** Parses an ID from a bigint or a string. A number throws `invalid-argument`, since it may have lost precision. */
export function snowflakeOf(id: bigint | string): bigint {
  const isText = typeof id === 'string' && /^\d{1,19}$/.test(id)
  const value = isText ? BigInt(id) : id
  if (typeof value !== 'bigint' || value < 0n || value > snowflakeMax)
    throw invalidArgument('id', id, 'a bigint, or a string of at most 19 decimal digits, below 2^63')
  return value
}

/** Formats a Snowflake ID as 19 zero-padded digits, which sort in ID order. */
export function snowflakeText(id: bigint): string {
  return snowflakeOf(id).toString().padStart(textChars, '0')
}

/** Converts a Snowflake ID to a number. Throws `invalid-argument` above 2^53 - 1, where precision is lost. */
export function snowflakeNumber(id: bigint): number {
  if (id < 0n || id > BigInt(Number.MAX_SAFE_INTEGER))
    throw invalidArgument(
      'id',
      id,
      'at most 2^53 - 1 to be a JavaScript number; keep it as bigint or text, or choose a layout of 53 bits',
    )
  return Number(id)
}
