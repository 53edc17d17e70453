import type { Stall } from './loss-names-its-cause.ts'
import { firstViolation, type InvariantViolation } from './violation.ts'

/** One attempt of a job, step or method. */
export interface Runner {
  readonly work: string
  readonly user: string
  readonly process: string
  readonly signal: AbortSignal
}

/** A stalled process cannot notice anything. After the stall, its timers need this long. */
const wakingMs = 100

/** Checks that work begins only after the signals of its other runners have fired. */
export function checkOneRunner(
  next: Runner,
  running: Iterable<Runner>,
  stalls: readonly Stall[],
  nowMs: number,
): InvariantViolation | undefined {
  return firstViolation('one-runner', running, ({ work, user, process, signal }) => {
    if (work !== next.work || signal.aborted || next.signal.aborted) return undefined
    if (stalls.some((stall) => stall.process === process && stall.untilMs + wakingMs >= nowMs))
      return undefined
    return `${next.user} began ${work} while ${user} was running it, and had not been told to stop`
  })
}
