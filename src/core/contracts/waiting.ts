import { listenForAbort } from '../base/listen-for-abort.ts'
import { type BackoffRange, backoffMs } from '../base/backoff.ts'
import { createDeferred } from '../base/deferred.ts'
import { AlthingError, isAlthingError } from './errors.ts'
import type { World } from './world.ts'

/** The error of a call whose own signal fired. */
export function abortedError(signal: AbortSignal): AlthingError {
  return new AlthingError('aborted', 'the call was aborted by its signal', {
    outcome: 'none',
    cause: signal.reason,
  })
}

/** Settles like `promise`, or rejects as soon as `signal` fires with what `reason` makes of it. The promise goes on by itself. */
export async function untilAborted<T>(
  promise: Promise<T>,
  signal: AbortSignal | undefined,
  reason: (signal: AbortSignal) => unknown = abortedError,
): Promise<T> {
  if (signal === undefined) return await promise
  const aborted = createDeferred<never>()
  const onAbort = (): void => aborted.reject(reason(signal))
  if (signal.aborted) onAbort()
  const unlisten = listenForAbort(signal, onAbort)
  // The loser of the race may reject later, when nobody listens any more.
  promise.catch(() => {})
  try {
    return await Promise.race([aborted.promise, promise])
  } finally {
    unlisten()
  }
}

/** For a call that waits for background work, whose own timers keep no process alive on `memory:`. */
export function keepingAlive<T>(world: Pick<World, 'timers'>, waiting: Promise<T>): Promise<T> {
  const release = world.timers.hold?.()
  return release === undefined ? waiting : waiting.finally(release)
}

/** Resolves when the signal fires. */
export async function untilFired(signal: AbortSignal): Promise<void> {
  await untilAborted(new Promise<never>(() => {}), signal).catch(() => {})
}

/** Resolves after `delayMs`, or at once when the signal fires: the caller looks at the signal. `isAwaited`: see `Timers.after`. */
export async function pause(
  world: Pick<World, 'timers'>,
  delayMs: number,
  signal?: AbortSignal,
  isAwaited = false,
): Promise<void> {
  if (signal?.aborted === true) return
  const elapsed = createDeferred<void>()
  const onAbort = (): void => elapsed.resolve()
  const timer = world.timers.after(delayMs, onAbort, isAwaited)
  const unlisten = signal && listenForAbort(signal, onAbort)
  await elapsed.promise
  timer.cancel()
  unlisten?.()
}

/** Resolves once `promise` has settled in either way, or after `delayMs`. The promise goes on by itself. `isAwaited`: see `Timers.after`. */
export async function settledWithin(
  world: { readonly timers: Pick<World['timers'], 'after'> },
  promise: Promise<unknown>,
  delayMs: number,
  isAwaited = true,
): Promise<void> {
  const over = createDeferred<void>()
  const timer = world.timers.after(delayMs, over.resolve, isAwaited)
  promise.then(
    () => over.resolve(),
    () => over.resolve(),
  )
  await over.promise
  timer.cancel()
}

export interface PollOptions {
  readonly everyMs: number
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** Looks again and again until `isSo` says yes. False when the time is up, or when the signal fires. */
export async function pollUntil(
  world: Pick<World, 'timers' | 'clock'>,
  isSo: () => boolean | Promise<boolean>,
  { everyMs, timeoutMs, signal }: PollOptions,
): Promise<boolean> {
  const endMs = world.clock.monotonicMs() + timeoutMs
  for (;;) {
    if (await isSo()) return true
    if (signal?.aborted === true || world.clock.monotonicMs() >= endMs) return false
    await pause(world, everyMs, signal, true)
  }
}

export interface RetryOptions {
  readonly timeoutMs: number
  readonly backoff: BackoffRange
  /** Whether the failure may pass. */
  readonly mayRepeat: (error: unknown) => boolean
  readonly signal?: AbortSignal | undefined
}

/** Repeats `attempt` while it fails of what may pass. Rejects with the last failure when the time is up, or when the signal fires. */
export async function retry<T>(
  world: Pick<World, 'timers' | 'clock' | 'random'>,
  attempt: (leftMs: number) => Promise<T>,
  { timeoutMs, backoff, mayRepeat, signal }: RetryOptions,
): Promise<T> {
  const endMs = world.clock.monotonicMs() + timeoutMs
  for (let failures = 0; ; failures++) {
    try {
      return await attempt(endMs - world.clock.monotonicMs())
    } catch (error) {
      const delayMs = backoffMs(world.random, backoff, failures)
      const isOver = signal?.aborted === true || world.clock.monotonicMs() + delayMs > endMs
      if (isOver || !mayRepeat(error)) throw error
      await pause(world, delayMs, signal)
    }
  }
}

/** Several reasons to stop waiting, in one signal whose reason is the first of them. */
export class WaitLimit {
  readonly #controller = new AbortController()
  readonly #release: (() => void)[] = []

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  endWith(source: AbortSignal | undefined, reason: (signal: AbortSignal) => unknown = abortedError): this {
    if (source === undefined) return this
    const onAbort = (): void => this.#controller.abort(reason(source))
    if (source.aborted) onAbort()
    else this.#release.push(listenForAbort(source, onAbort))
    return this
  }

  endAfter(
    world: { readonly timers: Pick<World['timers'], 'after'> },
    delayMs: number,
    reason: () => unknown,
  ): this {
    const timer = world.timers.after(delayMs, () => this.#controller.abort(reason()), true)
    this.#release.push(() => timer.cancel())
    return this
  }

  throwIfEnded(): void {
    if (this.signal.aborted) throw this.signal.reason
  }

  /** Lets go of timers and listeners. */
  dispose(): void {
    for (const release of this.#release.splice(0)) release()
  }
}

/**
 * For a call that was ended by the caller's signal or by the closing of its service: the error to throw. Closing says `closed`, unless
 * the caller left first.
 */
export function closedOr(error: unknown, closing: AbortSignal, caller: AbortSignal | undefined): unknown {
  const isEnded = isAlthingError(error, 'aborted') && closing.aborted && caller?.aborted !== true
  return isEnded ? closing.reason : error
}
