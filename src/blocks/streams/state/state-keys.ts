// The state of an instance has two kinds of keys. Timed ones sort by their time and before all plain ones, so the watermark passes them from the front.
const timeDigits = 10
const plainPrefix = 'k'

/** Events come in runs of the same few windows, and a number in base 36 is slow to make. */
const prefixes = Array.from({ length: 13 }, () => ({ timeMs: -1, text: '' }))

export function plainKey(key: string): string {
  return plainPrefix + key
}

/** Of the events that wait for their turn. */
export function heldKey(name: string): string {
  return `h${name}`
}

export function timedKey(timeMs: number, key: string): string {
  const known = prefixes[timeMs % prefixes.length] as (typeof prefixes)[number]
  if (known.timeMs !== timeMs) {
    known.timeMs = timeMs
    known.text = `@${timeMs.toString(36).padStart(timeDigits, '0')}`
  }
  return known.text + key
}

export function isTimed(stateKey: string): boolean {
  return stateKey.charCodeAt(0) === 0x40
}

export function timeOf(timed: string): number {
  return Number.parseInt(timed.slice(1, 1 + timeDigits), 36)
}

export function keyOf(timed: string): string {
  return timed.slice(1 + timeDigits)
}

/** The lowest key above this one. */
export function keyAfter(stateKey: string): string {
  return `${stateKey}\0`
}
