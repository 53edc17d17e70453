import { formatDurationMs } from '../base/duration.ts'
import { AlthingError, refusal } from '../contracts/errors.ts'
import type { LoopStall } from './renewal/loop-watch.ts'

/** Why a lease was lost. It is `details.cause` of the `lost` error. */
export type LossCause =
  'event-loop-blocked' | 'process-stopped' | 'store-unreachable' | 'lease-revoked' | 'removed' | 'closed'

/** The facts that are known when a lease passes its deadline. */
export interface LapseCircumstances {
  readonly nowMs: number
  /** When the last acknowledged renewal was sent. */
  readonly sentMs: number
  readonly ttlMs: number
  /** The application's longest stall since then. */
  readonly stall: LoopStall | undefined
  /** The renewal thread's state. Absent if the application's own loop renews. */
  readonly thread: { readonly aliveMs: number; readonly stall: LoopStall } | undefined
  readonly maxStallMs: number
  /** The message of the last failed renewal. */
  readonly lastFailure: string | undefined
}

/** Names the cause of a lease that was not renewed in time. */
export function lapseError(circumstances: LapseCircumstances): AlthingError {
  const cause = lapseCause(circumstances)
  const { nowMs, sentMs, ttlMs, stall, thread, maxStallMs, lastFailure } = circumstances
  const stalledMs = stall?.lengthMs ?? 0
  const texts: Partial<Record<LossCause, string>> = {
    'process-stopped': `process stopped for ${formatDurationMs(stalledMs)}`,
    'event-loop-blocked':
      `event loop blocked for ${formatDurationMs(stalledMs)}` +
      (thread === undefined ? '' : `, longer than the ${formatDurationMs(maxStallMs)} allowed`),
    'store-unreachable':
      `store unreachable since ${formatDurationMs(nowMs - sentMs)}` +
      (lastFailure === undefined ? '' : ` (${lastFailure})`),
  }
  return lostError(
    cause,
    `${texts[cause]}; the lease of ${formatDurationMs(ttlMs)} was not renewed in time`,
    {
      ...(stall === undefined ? {} : { stallMs: Math.round(stalledMs) }),
      sinceRenewalMs: Math.round(nowMs - sentMs),
      ttlMs,
    },
  )
}

export function revokedError(lease: number): AlthingError {
  return lostError('lease-revoked', `lease ${lease} no longer exists: it was revoked or has expired`, {
    lease,
  })
}

export function lostError(
  cause: LossCause,
  message: string,
  details: Readonly<Record<string, unknown>> = {},
): AlthingError {
  return refusal('lost', message, { cause, ...details })
}

function lapseCause(circumstances: LapseCircumstances): LossCause {
  const { stall, thread, ttlMs, maxStallMs } = circumstances
  // A shorter stall would have left time for another try.
  if (stall === undefined || stall.lengthMs < ttlMs * 0.3) return 'store-unreachable'
  // Without a thread, the blocked loop was the one that renews.
  if (thread === undefined) return 'event-loop-blocked'
  if (threadStoodStill(stall, thread, circumstances.nowMs)) return 'process-stopped'
  return stall.lengthMs > maxStallMs ? 'event-loop-blocked' : 'store-unreachable'
}

/** A thread that renews a short lease reports that it is alive at least this often. */
const threadTicksMs = 300

/** Whether the thread stalled together with the application. It is mostly idle, so then the whole process did. */
function threadStoodStill(
  stall: LoopStall,
  thread: { readonly aliveMs: number; readonly stall: LoopStall },
  nowMs: number,
): boolean {
  const halfMs = stall.lengthMs / 2
  // The thread has either not run since the stall, or has already recorded its own.
  if (nowMs - thread.aliveMs > Math.max(halfMs, threadTicksMs)) return true
  return thread.stall.lengthMs > halfMs && thread.stall.endMs > stall.endMs - stall.lengthMs
}
