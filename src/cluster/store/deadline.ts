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

/** How long a call waits when the caller does not say. */
export const defaultTimeoutMs = 5_000

/** The option `timeoutMs` of an engine, or its default. Throws `invalid-argument`. */
export function checkTimeout({ timeoutMs = defaultTimeoutMs }: { readonly timeoutMs?: number }): number {
  if (Number.isFinite(timeoutMs) && timeoutMs > 0) return timeoutMs
  throw invalidArgument('timeoutMs', timeoutMs, 'a positive number of milliseconds')
}

/** Settles a call: the first of the two, once. */
export interface Settle<T> {
  resolve(value: T): void
  reject(error: unknown): void
}

export interface Bound {
  readonly timeoutMs: number
  /** The client's other calls, behind which this one may wait. */
  readonly bursts?: Pick<BurstTracker, 'begin'> | undefined
  /** Hears of the call and its answer, and refuses it in a known outage. */
  readonly health?: StoreHealth | undefined
  readonly isWrite?: boolean
  /** What may have happened when the caller gives up. Asked at that moment. */
  outcome(): 'none' | 'unknown' | undefined
  /** The caller gave up: stop what is under way. */
  abandoned?(): void
  /** What was the matter, when the time ran out. */
  lastError?(this: void): AlthingError | undefined
}

/** Runs a callback-style call as a promise, with the caller's signal and a time limit. */
export function withDeadline<T>(
  world: Pick<World, 'timers'>,
  options: CallOptions,
  bound: Bound,
  start: (settle: Settle<T>, pending: PendingCall | undefined) => void,
): Promise<T> {
  const { signal } = options
  const { health, isWrite = false } = bound
  if (Number.isNaN(bound.timeoutMs)) {
    return Promise.reject(invalidArgument('timeoutMs', bound.timeoutMs, 'a number of milliseconds'))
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
      bound.abandoned?.()
    }
    const onAbort = (): void => giveUp(endError(bound, 'aborted', 'the call was aborted', signal?.reason))
    const onTimeout = (): void => giveUp(timeoutError(bound))
    const pending = bound.bursts?.begin(options)
    const timer = (pending ?? world.timers).after(bound.timeoutMs, onTimeout, true)
    let unlisten = signal && listenForAbort(signal, onAbort)
    // Otherwise new calls would wait behind this one, in the batches of their blocks.
    const unfollow = health?.follow(() => {
      const known = health.refusal(isWrite, options)
      if (known !== undefined) giveUp(withOutcome(known, bound.outcome() ?? 'none'))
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
        // Abandoned work ends with an abort, or with the error of an earlier attempt. Neither is an answer.
        if (!isAbandoned && !isUnanswered(error) && !isAlthingError(error, 'closed'))
          health?.answered(isWrite)
        finish()
        reject(error as Error)
      },
    }
    health?.asked(isWrite, bound.lastError)
    start(settle, pending)
  })
}

function abortedAtStart(cause: unknown): AlthingError {
  return new AlthingError('aborted', 'the call was aborted before it began', { cause, outcome: 'none' })
}

function endError(bound: Bound, code: ErrorCode, message: string, cause?: unknown): AlthingError {
  const outcome = bound.outcome()
  return new AlthingError(code, message, outcome === undefined ? { cause } : { cause, outcome })
}

function timeoutError(bound: Bound): AlthingError {
  const last = bound.lastError?.()
  const code = last?.code === 'unavailable' || last?.code === 'permission-denied' ? last.code : 'timeout'
  return endError(bound, code, timeoutText(last, bound), last)
}

function timeoutText(last: AlthingError | undefined, { timeoutMs, health }: Bound): string {
  const waitedMs = Math.max(0, Math.round(timeoutMs))
  const from = health === undefined ? '' : ` from the store ${health.name}`
  return last === undefined
    ? `no answer within ${waitedMs} ms${from}`
    : `${last.message} (tried for ${waitedMs} ms)`
}
