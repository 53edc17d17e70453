import { wholeNumber } from '../../core/contracts/whole-number.ts'

/** A store up to this size, as counted for its quota, stays in memory. A larger one caches about this much. */
export const cacheBytesDefault = 96 * 1024 * 1024
export const minCacheBytes = 1024

/** The thresholds of a store that keeps its keys on disk, each as a multiple of its cache size. */
export const cacheShares = {
  /** Recent changes are flushed once they reach this size. */
  flush: 1 / 4,
  /** During a checkpoint and its flush, writers wait once their changes pass a limit rising from first to last. */
  changedFirst: 1 / 8,
  changedLast: 3 / 8,
  /** Below this second rising limit, the checkpoint and the flush pause now and then, to leave time for writers. */
  unhurriedFirst: 1 / 32,
  unhurriedLast: 1 / 6,
  /** A store moves to disk once its history is this large, even with few keys. Busy queues of small jobs stay below. */
  historyInMemory: 2,
  /** Writers may add this much history during a checkpoint, and again during its flush. */
  historyGrowth: 1 / 2,
  /** The history in memory stays between one and two times this. */
  history: 3 / 8,
  /** Replaces `history` once older history is on disk, since each checkpoint would rewrite what stays in memory. */
  spilledHistory: 1 / 32,
  /** The cache of values and pages that were read from disk. */
  reads: 1 / 16,
  /** The cache of sections, the index of where each key's version is. They take about seven bytes per key. */
  sections: 3 / 4,
  /** A store that has shrunk to this size moves back into memory at its next snapshot. */
  small: 1 / 16,
  /** A store of this size moves back into memory at its next start. */
  smallAtStart: 1 / 2,
} as const

/** Throws `invalid-argument` if the cache size is too small or not a whole number. */
export function checkCacheBytes(bytes: number): number {
  return wholeNumber('cacheBytes', bytes, minCacheBytes)
}
