import { AlthingError } from '../../core/contracts/errors.ts'
import type { SnowflakeSequence } from '../../protocols/snowflake/sequence.ts'

type Refusal = SnowflakeSequence['refusal']

/** The error for a Snowflake sequence that cannot give an ID. It has `details.retryAfterMs` if waiting will help. */
export function refusedIds(refusal: Refusal, maxClockBackMs: number): AlthingError {
  switch (refusal.kind) {
    case 'ahead':
      return refused(
        'overloaded',
        'ahead',
        'IDs are requested faster than the layout allows per millisecond; use nextAsync(), or add a generator',
        { retryAfterMs: refusal.waitMs },
      )
    case 'clock-back': {
      const { backMs } = refusal
      const isSmall = backMs <= maxClockBackMs
      const message = `the clock stepped back by ${backMs} ms${isSmall ? '' : `, more than maxClockBack (${maxClockBackMs} ms)`}`
      const details = { backMs, ...(isSmall ? { retryAfterMs: backMs } : {}) }
      return refused('unavailable', 'clock-back', message, details, isSmall)
    }
    case 'window': {
      const message =
        'the generator has used up its reserved timestamps; use nextAsync() to wait for the store to reserve more'
      return refused('unavailable', 'reserve', message, {})
    }
    case 'out-of-range':
      return clockOutOfRange()
  }
}

export function clockOutOfRange(): AlthingError {
  const message = 'the system clock is outside the time range of this ID layout'
  return refused('unavailable', 'clock-out-of-range', message, {}, false)
}

/** `last` is the latest reason why no ID was available. */
export function idTimedOut(timeoutMs: number, last: AlthingError | undefined): AlthingError {
  const why = last === undefined ? '' : `: ${last.message}`
  return new AlthingError('timeout', `could not generate an ID within ${timeoutMs} ms${why}`, {
    outcome: 'none',
    ...(last === undefined ? {} : { cause: last, details: { ...last.details } }),
  })
}

function refused(
  code: 'unavailable' | 'overloaded',
  cause: string,
  message: string,
  details: Readonly<Record<string, unknown>>,
  retryable = true,
): AlthingError {
  return new AlthingError(code, message, { outcome: 'none', retryable, details: { cause, ...details } })
}
