// Checks the names, TTLs and notes that users give to blocks, and encodes names for use in keys.
import { type Duration, durationForm, parseDurationMs } from '../base/duration.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { storeLimits } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'

const maxNameChars = 256

/**
 * Percent-encodes a user's name as one segment of a key, so that a `/` cannot reach other keys. Throws
 * `invalid-argument` unless it is 1 to 256 characters of well-formed Unicode without control characters.
 */
export function keySegment(field: string, name: string): string {
  const allowed = `1..${maxNameChars} characters of well-formed text without control characters`
  if (typeof name !== 'string' || name.length === 0 || name.length > maxNameChars) {
    throw invalidArgument(field, name, allowed)
  }
  // oxlint-disable-next-line no-control-regex -- control characters are what is looked for
  if (/[\u0000-\u001f\u007f\ud800-\udfff]/u.test(name)) throw invalidArgument(field, name, allowed)
  return encodeURIComponent(name)
}

export function nameOfSegment(segment: string): string {
  return segment.includes('%') ? decodeURIComponent(segment) : segment
}

/** Parses a TTL into milliseconds, and checks it against the bounds of leases. */
export function leaseTtlMs(field: string, ttl: Duration): number {
  const ttlMs = parseDurationMs(ttl)
  const { leaseTtlMsMin, leaseTtlMsMax } = storeLimits
  if (ttlMs === undefined || ttlMs < leaseTtlMsMin || ttlMs > leaseTtlMsMax) {
    const bounds = `from ${leaseTtlMsMin}ms to ${leaseTtlMsMax / 86_400_000} days`
    throw invalidArgument(field, ttl, `${durationForm}, ${bounds}`)
  }
  return Math.round(ttlMs)
}

/** Checks the length of an optional note for people. */
export function shortText(field: string, text: string | undefined, maxChars: number): string | undefined {
  if (text === undefined) return undefined
  if (typeof text !== 'string' || text.length > maxChars) {
    throw invalidArgument(field, text, `text of at most ${maxChars} characters`)
  }
  return text
}

/** Returns a random id with two hexadecimal digits for each byte. */
export function randomId(world: Pick<World, 'random'>, bytes = 8): string {
  return Buffer.from(world.random.bytes(bytes)).toString('hex')
}

/** Checks a name by the rules of {@link keySegment}, without encoding it. */
export function checkedName(field: string, name: string): string {
  if (typeof name !== 'string' || name.length > maxNameChars || !/^[ -~]+$/.test(name))
    keySegment(field, name)
  return name
}

export function lastSegment(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}
