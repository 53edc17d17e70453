import xxhash from 'xxhash-wasm'
import { keyText } from '../../core/base/key-text.ts'
import type { ChordId } from './types.ts'

/**
 * The width of Chord identifiers (m in the paper). 52 bits fit a JavaScript number, and give a million nodes
 * a 1 in 10,000 chance of a collision.
 */
export const chordIdBits = 52
export const chordIdEnd = 2 ** chordIdBits

/** The clockwise distance from `from` to `to`, between 0 and 2^52 - 1. */
export function distance(from: ChordId, to: ChordId): number {
  return to >= from ? to - from : to - from + chordIdEnd
}

/** Whether `id` is in the clockwise open interval (from, to). If the ends are equal, that is every other point. */
export function isBetween(from: ChordId, id: ChordId, to: ChordId): boolean {
  if (id === from || id === to) return false
  return from === to || distance(from, id) < distance(from, to)
}

/** Whether `id` is in (from, to], the range that node `to` owns when `from` is its predecessor. */
export function belongsTo(from: ChordId, id: ChordId, to: ChordId): boolean {
  return id === to || isBetween(from, id, to)
}

/** The identifier at which a finger starts: the paper's n + 2^(i - 1), with fingers counted from 0. */
export function fingerStart(id: ChordId, finger: number): ChordId {
  return (id + 2 ** finger) % chordIdEnd
}

/** Maps a key or address to its position on the ring. */
export type ChordHash = (text: string) => ChordId

/**
 * Loads the Chord hash function: the top 52 bits of XXH64 with seed 0, over UTF-8. It is faster than the
 * paper's SHA-1, but does not resist an attacker who chooses keys.
 */
export async function createChordHash(): Promise<ChordHash> {
  const { h64 } = await xxhash()
  return (text) => Number(h64(keyText(text)) >> 12n)
}
