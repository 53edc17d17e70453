import { parseDurationMs } from '../../../core/base/duration.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'

/** A position in a partition. */
export type Position = 'start' | 'end' | { readonly offset: number } | { readonly time: number }

export const positionForm =
  'start, end, an offset, a time such as 2026-01-31T12:00:00Z, or a time ago such as 15m'

/** A time needs a zone, so that the node and the CLI read it alike. A date alone means midnight UTC. */
const timestampPattern = /^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d))?$/

/** Parses a position that an operator typed. Throws `invalid-argument`. */
export function positionFrom(field: string, given: string, nowMs: number): Position {
  if (given === 'start' || given === 'end') return given
  if (/^\d{1,15}$/.test(given)) return { offset: Number(given) }
  const agoMs = /[a-z]$/.test(given) ? parseDurationMs(given) : undefined
  const absoluteMs = timestampPattern.test(given) ? Date.parse(given) : Number.NaN
  const timeMs = agoMs === undefined ? absoluteMs : nowMs - agoMs
  if (Number.isNaN(timeMs)) throw invalidArgument(field, given, positionForm)
  return { time: Math.max(0, Math.floor(timeMs)) }
}
