// The deadline, abort signal and outage handling that every store engine's calls share.
import type { BurstTracker, PendingCall } from '../../core/admission/burst-tracker.ts'
import { listenForAbort } from '../../core/base/listen-for-abort.ts'
import {
  AlthingError,
  type ErrorCode,
  invalidArgument,
  isAlthingError,
  withOutcome,
} from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { isUnanswered, refuseSoon, type StoreHealth } from '../../core/contracts/store-health.ts'

/** The timeout of a call that does not set its own. */
export const defaultTimeoutMs = 5_000

/** Returns an engine's `timeoutMs` option, or the default. Throws `invalid-argument`. */
export function checkTimeout({ timeoutMs = defaultTimeoutMs }: { readonly timeoutMs?: number }): number {
  if (Number.isFinite(timeoutMs) && timeoutMs > 0) return timeoutMs
  throw invalidArgument('timeoutMs', timeoutMs, 'a positive number of milliseconds')
}

/** Settles a call. Only the first use of either method counts. */
export interface Settle<T> {
  resolve(value: T): void
  reject(error: unknown): void
}

/** A call's time limit, with the hooks that {@link withDeadline} calls. */
export interface Bound {
  readonly timeoutMs: number
  /** Tracks the client's other calls. This call's deadline moves while those ahead of it are answered. */
  readonly bursts?: Pick<BurstTracker, 'begin'> | undefined
  /** The store's circuit breaker. It learns of the call and its answer, and refuses calls during a known outage. */
  readonly health?: StoreHealth | undefined
  readonly isWrite?: boolean
  /** Called when the caller gives up, to learn whether the call may have taken effect. */
  outcome(): 'none' | 'unknown' | undefined
  /** Called after the caller has given up, to stop the work in flight. */
  abandoned?(): void
  /** Returns the last attempt's error, to explain a timeout. */
  lastError?(this: void): AlthingError | undefined
}

/** Runs a callback-style call as a promise, which rejects on a timeout, an abort or a known outage. */
export function withDeadline<T>(
  world: Pick<World, 'timers'>,
  options: CallOptions,
  limits: Bound,
  start: (settle: Settle<T>, pending: PendingCall | undefined) => void,
): Promise<T> {
  const { signal } = options
  const { health, isWrite = false } = limits
  if (Number.isNaN(limits.timeoutMs)) {
    return Promise.reject(invalidArgument('timeoutMs', limits.timeoutMs, 'a number of milliseconds'))
  }
  if (signal?.aborted === true) return Promise.reject(abortedAtStart(signal.reason))
  const outage = health?.refusal(isWrite, options)
  if (outage !== undefined) return refuseSoon(world, outage)
  return new Promise<T>((resolve, reject) => {
    let isAbandoned = false
    const giveUp = (error: AlthingError): void => {
      isAbandoned = true
      finish()
      reject(error)
      limits.abandoned?.()
    }
    const onAbort = (): void => giveUp(endError(limits, 'aborted', 'the call was aborted', signal?.reason))
    const onTimeout = (): void => giveUp(timeoutError(limits))
    const pending = limits.bursts?.begin(options)
    const timer = (pending ?? world.timers).after(limits.timeoutMs, onTimeout, true)
    let unlisten = signal && listenForAbort(signal, onAbort)
    // Give up when an outage becomes known. Otherwise new calls would wait behind this one in their blocks' batches.
    const unfollow = health?.follow(() => {
      const knownOutage = health.refusal(isWrite, options)
      if (knownOutage !== undefined) giveUp(withOutcome(knownOutage, limits.outcome() ?? 'none'))
    })
    const finish = (): void => {
      unfollow?.()
      timer.cancel()
      pending?.end()
      unlisten?.()
      unlisten = undefined
    }
    const settle: Settle<T> = {
      resolve: (value) => {
        pending?.answered()
        health?.answered(isWrite)
        finish()
        resolve(value)
      },
      reject: (error) => {
        // A refusal is an answer too. An abort, a timeout or a closed client says nothing about the store's health.
        if (!isAbandoned && !isUnanswered(error) && !isAlthingError(error, 'closed'))
          health?.answered(isWrite)
        finish()
        reject(error as Error)
      },
    }
    health?.asked(isWrite, limits.lastError)
    start(settle, pending)
  })
}

function abortedAtStart(cause: unknown): AlthingError {
  return new AlthingError('aborted', 'the call was aborted before it began', { cause, outcome: 'none' })
}

function endError(limits: Bound, code: ErrorCode, message: string, cause?: unknown): AlthingError {
  const outcome = limits.outcome()
  return new AlthingError(code, message, outcome === undefined ? { cause } : { cause, outcome })
}

function timeoutError(limits: Bound): AlthingError {
  const last = limits.lastError?.()
  const code = last?.code === 'unavailable' || last?.code === 'permission-denied' ? last.code : 'timeout'
  return endError(limits, code, timeoutText(last, limits), last)
}

function timeoutText(last: AlthingError | undefined, { timeoutMs, health }: Bound): string {
  const waitedMs = Math.max(0, Math.round(timeoutMs))
  const from = health === undefined ? '' : ` from the store ${health.name}`
  return last === undefined
    ? `no answer within ${waitedMs} ms${from}`
    : `${last.message} (tried for ${waitedMs} ms)`
}
