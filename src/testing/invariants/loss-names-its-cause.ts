import { isAlthingError } from '../../core/contracts/errors.ts'
import { firstViolation, type InvariantViolation } from './violation.ts'

/** Records that a client lost a lock, lease or leadership, in simulated time. */
export interface Loss {
  readonly user: string
  readonly process: string
  readonly what: string
  readonly atMs: number
  /** The abort reason of the signal that reported the loss. */
  readonly reason: unknown
}

/** A period in which a process was paused, or its event loop was blocked. */
export interface Stall {
  readonly process: string
  readonly kind: 'pause' | 'block'
  readonly fromMs: number
  readonly untilMs: number
}

export interface LossCircumstances {
  readonly stalls: readonly Stall[]
  readonly ttlMs: number
  /** The longest event-loop stall that the renewal thread covers, or `undefined` if there is no such thread. */
  readonly maxStallMs: number | undefined
}

const causes: ReadonlySet<unknown> = new Set([
  'event-loop-blocked',
  'process-stopped',
  'store-unreachable',
  'lease-revoked',
  'removed',
  'closed',
])
/** A stall that ended more than this many TTLs ago cannot be the cause. */
const maxStallAgeTtls = 2
const slackMs = 1_000

/** Checks that each lost lease reports a cause, and blames a pause or a blocked event loop only if one occurred. */
export function checkLossNamesItsCause(
  losses: readonly Loss[],
  circumstances: LossCircumstances,
): InvariantViolation | undefined {
  return firstViolation('loss-names-its-cause', losses, (loss) => {
    const problem = problemOf(loss, circumstances)
    return problem && `${loss.user} lost ${loss.what}: ${problem}`
  })
}

function problemOf(
  { process, atMs, reason }: Loss,
  { stalls, ttlMs, maxStallMs }: LossCircumstances,
): string | undefined {
  if (!isAlthingError(reason, 'lost') || reason.outcome !== 'none')
    return `${String(reason)} is not a 'lost' error with outcome 'none'`
  const cause = reason.details?.['cause']
  if (!causes.has(cause)) return `${String(cause)} is none of the causes (${reason.message})`
  const ownStalls = stalls.filter((stall) => stall.process === process && stall.fromMs <= atMs)
  const sinceMs = seriesStartMs(ownStalls, atMs - maxStallAgeTtls * ttlMs - slackMs)
  const recent = ownStalls.filter((stall) => stall.untilMs >= sinceMs)
  if (cause === 'process-stopped' && !recent.some(({ kind }) => kind === 'pause'))
    return `it says that the process was stopped, and it was not (${reason.message})`
  // Consecutive pauses and blocks count as one silence.
  const silentMs = recent.reduce((sum, { fromMs, untilMs }) => sum + Math.min(untilMs, atMs) - fromMs, 0)
  if (cause === 'event-loop-blocked' && silentMs < (maxStallMs ?? 0) * 0.9)
    return `it says that the loop was blocked, which was silent for ${silentMs} ms only (${reason.message})`
  return undefined
}

/** A loss is reported only after a series of stalls, whose first may be the cause. Returns when that series began. */
function seriesStartMs(stalls: readonly Stall[], sinceMs: number): number {
  let first = sinceMs
  for (const { fromMs, untilMs } of stalls.toSorted((a, b) => b.untilMs - a.untilMs))
    if (untilMs >= first) first = Math.min(first, fromMs)
  return first
}
