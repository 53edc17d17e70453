import type { BurstTracker, PendingCall } from '../../core/admission/burst-tracker.ts'
import { listenForAbort } from '../../core/base/listen-for-abort.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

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
  /** What may have happened when the caller gives up. Asked at that moment. */
  outcome(): 'none' | 'unknown' | undefined
  /** The caller gave up: stop what is under way. */
  abandoned?(): void
  /** What was the matter, when the time ran out. */
  lastError?(): AlthingError | undefined
}

/** Runs a callback-style call as a promise, with the caller's signal and a time limit. */
export function withDeadline<T>(
  world: Pick<World, 'timers'>,
  options: CallOptions,
  bound: Bound,
  start: (settle: Settle<T>, pending: PendingCall | undefined) => void,
): Promise<T> {
  const { signal } = options
  if (Number.isNaN(bound.timeoutMs)) {
    return Promise.reject(invalidArgument('timeoutMs', bound.timeoutMs, 'a number of milliseconds'))
  }
  return new Promise<T>((resolve, reject) => {
    const giveUp = (error: AlthingError): void => {
      finish()
      reject(error)
      bound.abandoned?.()
    }
    const withOutcomeOf = (
      code: 'aborted' | 'timeout' | 'unavailable' | 'permission-denied',
      message: string,
      cause?: unknown,
    ): AlthingError => {
      const outcome = bound.outcome()
      return new AlthingError(code, message, outcome === undefined ? { cause } : { cause, outcome })
    }
    const onAbort = (): void => giveUp(withOutcomeOf('aborted', 'the call was aborted', signal?.reason))
    const onTimeout = (): void => {
      const last = bound.lastError?.()
      const code = last?.code === 'unavailable' || last?.code === 'permission-denied' ? last.code : 'timeout'
      giveUp(withOutcomeOf(code, timeoutText(last, bound.timeoutMs), last))
    }
    if (signal?.aborted === true) {
      const cause: unknown = signal.reason
      return reject(
        new AlthingError('aborted', 'the call was aborted before it began', { cause, outcome: 'none' }),
      )
    }
    const pending = bound.bursts?.begin(options)
    const timer = (pending ?? world.timers).after(bound.timeoutMs, onTimeout, true)
    let unlisten = signal && listenForAbort(signal, onAbort)
    const finish = (): void => {
      timer.cancel()
      pending?.end()
      unlisten?.()
      unlisten = undefined
    }
    const settle: Settle<T> = {
      resolve: (value) => {
        pending?.answered()
        finish()
        resolve(value)
      },
      reject: (error) => {
        finish()
        reject(error as Error)
      },
    }
    start(settle, pending)
  })
}

function timeoutText(last: AlthingError | undefined, timeoutMs: number): string {
  const waitedMs = Math.max(0, Math.round(timeoutMs))
  return last === undefined ? `no answer within ${waitedMs} ms` : `${last.message} (tried for ${waitedMs} ms)`
}
