import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { EventInfo } from './stream-types.ts'

/** What flows through a job. */
export interface StreamEvent extends EventInfo {
  readonly data: unknown
  /** Its time, or the watermark where it entered the job if that was later: then it is late. */
  readonly clockMs: number
}

export interface KeyedEvent extends StreamEvent {
  readonly key: string
}

export type Emit = (event: StreamEvent) => void

/** The watermark of an input that has ended. Times and durations are below a quarter of it, so every window ends before. */
export const endOfTime = 2 ** 50
export const timeMsMax = 2 ** 48

const isoTime = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/
const keyCharsMax = 1_024
const loneSurrogate = /\p{Surrogate}/u

/** Throws `invalid-argument`. */
export function checkedTimeMs(field: string, time: number | Date | string): number {
  const timeMs: unknown =
    typeof time === 'string' ? isoTimeMs(time) : typeof time === 'object' ? time?.getTime?.() : time
  if (typeof timeMs === 'number' && timeMs >= 0 && timeMs < timeMsMax) return Math.floor(timeMs)
  throw invalidArgument(
    field,
    time,
    "a Date, milliseconds since 1970, or a time with its zone, such as '2026-01-31T12:00:00Z'",
  )
}

/** What JSON makes of a Date. Without a zone, each machine would read another time. */
function isoTimeMs(text: string): number | undefined {
  return isoTime.test(text) ? Date.parse(text) : undefined
}

/** Throws `invalid-argument`. */
export function checkedKey(field: string, key: unknown): string {
  if (typeof key === 'number' && Number.isFinite(key)) return String(key)
  if (typeof key === 'string' && key.length <= keyCharsMax && !loneSurrogate.test(key)) return key
  throw invalidArgument(field, key, `a number, or well-formed text of at most ${keyCharsMax} characters`)
}

/** A promise would pass for data, or for "yes". */
export function atOnce<T>(step: string, result: T): T {
  if (!(result instanceof Promise)) return result
  result.catch(() => {})
  throw refusal('invalid-argument', `the function of ${step} must not be async; process() can wait`)
}
