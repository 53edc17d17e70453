// The keys of a stream instance's state. A timed entry, such as a window or timer, belongs to an event time. Timed
// keys sort by that time and before all others, so the watermark passes them from the front.
const timeDigits = 10

/** These replace the time for a key's own entry, and for a chunk of events that are held back. */
export const untimed = -1
export const held = -2

/** The position of an entry, or between two entries. */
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

/** The prefix of the stored keys of a time. */
export function prefixOf(timeMs: number): string {
  if (timeMs < 0) return timeMs === untimed ? 'k' : 'h'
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
