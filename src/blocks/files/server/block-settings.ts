import type { BlockSettings } from '../../../core/contracts/block-admin.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { chunkBytes } from '../adapters/checked-chunks.ts'

const mebibyte = 1024 * 1024
const dayMs = 24 * 3_600_000

export const blockDefaults: BlockSettings = {
  replicas: 3,
  blockBytes: 64 * mebibyte,
  deadAfterMs: 600_000,
  repairBytesPerSecond: 64 * mebibyte,
  coldAfterMs: 7 * dayMs,
  scrubEveryMs: 7 * dayMs,
  scrubBytesPerSecond: 8 * mebibyte,
  tidyEveryMs: 30_000,
}

const unbounded = Number.MAX_SAFE_INTEGER
const bounds: Readonly<Record<keyof BlockSettings, readonly [min: number, max: number]>> = {
  replicas: [1, 9],
  blockBytes: [chunkBytes, 64 * mebibyte],
  deadAfterMs: [1_000, unbounded],
  repairBytesPerSecond: [1_024, unbounded],
  coldAfterMs: [0, unbounded],
  scrubEveryMs: [1_000, unbounded],
  scrubBytesPerSecond: [1_024, unbounded],
  tidyEveryMs: [1_000, dayMs],
}

/** Validates changes to the block storage settings, and drops undefined ones. Throws `invalid-argument`. */
export function checkBlockSettings(given: unknown): Partial<BlockSettings> {
  const names = Object.keys(bounds)
  if (typeof given !== 'object' || given === null)
    throw invalidArgument('settings', given, `an object with ${names.join(', ')}`)
  const entries = Object.entries(given).filter(([, value]) => value !== undefined)
  for (const [name, value] of entries) {
    if (!names.includes(name)) throw invalidArgument('setting', name, `one of ${names.join(', ')}`)
    const [min, max] = bounds[name as keyof BlockSettings]
    wholeNumber(name, value, min, max)
    if (name === 'blockBytes' && value % chunkBytes !== 0)
      throw invalidArgument(name, value, `a multiple of ${chunkBytes}`)
  }
  return Object.fromEntries(entries)
}
