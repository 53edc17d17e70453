// The state of an instance has timed entries, and others. Timed ones sort by their time and before all others, so the watermark passes them from the front.
const timeDigits = 10

/** In place of a time: the entry of a key, and one with events that wait for their turn. */
export const plain = -1
export const held = -2

/** Of an entry, or between two. */
export interface Position {
  readonly timeMs: number
  readonly key: string
}

export function isBefore(a: Position, b: Position): boolean {
  return a.timeMs === b.timeMs ? a.key < b.key : a.timeMs < b.timeMs
}

/** The lowest position above this one. */
export function after({ timeMs, key }: Position): Position {
  return { timeMs, key: `${key}\0` }
}

/** What the stored keys of a time begin with. */
export function prefixOf(timeMs: number): string {
  if (timeMs < 0) return timeMs === plain ? 'k' : 'h'
  return `@${timeMs.toString(36).padStart(timeDigits, '0')}`
}

export function timedKey(timeMs: number, key: string): string {
  return prefixOf(timeMs) + key
}

export function isTimed(stored: string): boolean {
  return stored.startsWith('@')
}

export function timeOf(timed: string): number {
  return Number.parseInt(timed.slice(1, 1 + timeDigits), 36)
}

export function keyOf(stored: string): string {
  return stored.slice(isTimed(stored) ? 1 + timeDigits : 1)
}

export function positionOf(timed: string): Position {
  return { timeMs: timeOf(timed), key: keyOf(timed) }
}
