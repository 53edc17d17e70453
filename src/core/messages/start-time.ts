import type { Duration } from '../base/duration.ts'
import { durationArgument } from '../contracts/duration-argument.ts'
import { invalidArgument } from '../contracts/errors.ts'

interface StartTime {
  readonly notBeforeMs: number | undefined
  readonly delayMs: number | undefined
}

/** Computes when a job or workflow may start: the later of `delay` and `at`. Throws `invalid-argument`. */
export function startTimeOf(
  { delay, at }: { readonly delay?: Duration | undefined; readonly at?: Date | undefined },
  nowMs: number,
): StartTime {
  if (at !== undefined && !Number.isFinite(at?.getTime?.())) throw invalidArgument('at', at, 'a date')
  const delayMs = delay === undefined ? undefined : durationArgument('delay', delay)
  if (delayMs === undefined || (at?.getTime() ?? 0) > nowMs + delayMs)
    return { notBeforeMs: at?.getTime(), delayMs: undefined }
  return { notBeforeMs: nowMs + delayMs, delayMs }
}
