import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { OnClockBack } from '../../protocols/snowflake/sequence.ts'
import { snowflakeDefaults, type SnowflakeTimeOptions } from './snowflake-types.ts'

/** The checked time options of a Snowflake generator. See `SnowflakeTimeOptions`. */
export interface GeneratorTiming {
  readonly onClockBack: OnClockBack
  readonly maxClockBackMs: number
  readonly maxAheadMs: number
  readonly reserveMs: number
  readonly maxSpinMs: number
}

export function timingOf(options: SnowflakeTimeOptions): GeneratorTiming {
  const onClockBack = options.onClockBack ?? snowflakeDefaults.onClockBack
  if (!['wait', 'borrow', 'throw'].includes(onClockBack))
    throw invalidArgument('onClockBack', onClockBack, "'wait', 'borrow' or 'throw'")
  const maxClockBackMs = bounded('maxClockBack', options, 1, 600_000)
  return {
    onClockBack,
    maxClockBackMs,
    maxAheadMs: onClockBack === 'borrow' ? maxClockBackMs : bounded('maxAhead', options, 0, 1_000),
    reserveMs: bounded('reserve', options, 50, 3_600_000),
    maxSpinMs: bounded('maxSpin', options, 0, 1_000),
  }
}

type TimeField = 'maxClockBack' | 'maxAhead' | 'reserve' | 'maxSpin'

function bounded(field: TimeField, options: SnowflakeTimeOptions, min: number, max: number): number {
  const given = options[field] ?? snowflakeDefaults[field]
  const ms = Math.round(durationArgument(field, given))
  if (ms < min || ms > max) throw invalidArgument(field, given, `a duration between ${min} ms and ${max} ms`)
  return ms
}
