import { type Duration, durationForm, parseDurationMs } from '../base/duration.ts'
import { invalidArgument } from './errors.ts'

/** Parses a user's duration into milliseconds. Throws `invalid-argument` if it is malformed or below `minMs`. */
export function durationArgument(field: string, duration: Duration, minMs = 0): number {
  const ms = parseDurationMs(duration)
  if (ms !== undefined && ms >= minMs) return ms
  const allowed = typeof duration === 'number' ? `milliseconds, or ${durationForm}` : durationForm
  throw invalidArgument(field, duration, minMs === 0 ? allowed : `${allowed}, and at least ${minMs}ms`)
}
