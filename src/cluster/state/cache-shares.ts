import { wholeNumber } from '../../core/contracts/whole-number.ts'

/** A store of up to this size, counted as for its quota, stays in memory. A larger one keeps about so much of itself there. */
export const cacheBytesDefault = 96 * 1024 * 1024
export const minCacheBytes = 1024

/** How a store on disk divides its cache. */
export const cacheShares = {
  /** Recent changes of this size are flushed. */
  flush: 1 / 4,
  /** Writers may change this much when a checkpoint begins, and up to `changedLast` by the end of its flush. So they slow down to that pace, and do not stop. */
  changedFirst: 1 / 8,
  changedLast: 3 / 8,
  /** While they have changed less than this, the checkpoint and the flush take their time. */
  unhurriedFirst: 1 / 32,
  unhurriedLast: 1 / 6,
  /** A store in memory moves to disk once its history is this large, however few its keys. Busy queues of small jobs stay below. */
  historyInMemory: 2,
  /** Writers may add this much history in the course of a checkpoint, and again during its flush. */
  historyGrowth: 1 / 2,
  /** The history holds between one and two times this. */
  history: 3 / 8,
  /** The same, while older history is on disk. The rest will follow it anyway, and each checkpoint until then would write it again. */
  spilledHistory: 1 / 32,
  /** Values and pages that were read from disk. */
  reads: 1 / 16,
  /** The sections, which say where each key's version is. They take about seven bytes for a key. */
  sections: 3 / 4,
  /** A store that has shrunk to this goes back into memory at its next snapshot ... */
  small: 1 / 16,
  /** ... and one of this size at its next start. */
  smallAtStart: 1 / 2,
} as const

/** Throws `invalid-argument`. */
export function checkCacheBytes(bytes: number): number {
  wholeNumber('cacheBytes', bytes, minCacheBytes, Number.MAX_SAFE_INTEGER)
  return bytes
}
