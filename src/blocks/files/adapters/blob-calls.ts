import { BurstTracker, type PendingCall } from '../../../core/admission/burst-tracker.ts'
import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { blobLimits } from '../../../core/contracts/blobs.ts'
import {
  AlthingError,
  invalidArgument,
  type Outcome,
  refusal,
  withOutcome,
} from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

/** Says what a failure of the disk or the server means. An outcome that it states is kept. */
export type Translate = (error: unknown) => AlthingError

/** One call on blobs. It ends with its signal, with its client, or when the engine makes no progress for `timeoutMs`. */
export class BlobCall {
  readonly #world: Pick<World, 'timers'>
  readonly #timeoutMs: number
  readonly #linked: LinkedSignal
  readonly #closing: AbortSignal
  readonly #pending: PendingCall | undefined
  #timer: Timer | undefined
  #isWaitingForCaller = false
  #isOver = false
  #hasFailed = false
  #outcome: Outcome = 'none'
  #ofBody: { readonly error: unknown } | undefined

  constructor(
    world: Pick<World, 'timers'>,
    options: CallOptions,
    closing: AbortSignal,
    bursts?: BurstTracker,
  ) {
    const { signal, timeoutMs = blobLimits.timeoutMsDefault } = options
    if (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs))
      throw invalidArgument('timeoutMs', timeoutMs, 'a number of milliseconds')
    this.#world = world
    this.#timeoutMs = timeoutMs
    this.#closing = closing
    this.#pending = bursts?.begin(options)
    this.#linked = new LinkedSignal([closing, signal])
  }

  get signal(): AbortSignal {
    return this.#linked.signal
  }

  /** The engine has done a step, and has `timeoutMs` for the next. Throws when the call has ended. */
  step(): void {
    this.signal.throwIfAborted()
    this.#timer?.cancel()
    if (this.#isWaitingForCaller || this.#isOver) return
    const timeOut = (): void =>
      this.#linked.abort(
        new TimeUp(`blob storage did not respond within ${Math.max(0, Math.round(this.#timeoutMs))} ms`),
      )
    this.#timer = (this.#pending ?? this.#world.timers).after(this.#timeoutMs, timeOut, true)
  }

  /** The next step makes the change: from here on a failure has the outcome `unknown`. Throws when the call has ended. */
  commit(): void {
    this.step()
    this.#outcome = 'unknown'
  }

  /** The time does not run while the caller produces or takes a chunk. */
  waitForCaller(isWaiting: boolean): void {
    this.#isWaitingForCaller = isWaiting
    this.step()
  }

  /** The caller's chunks, for as long as the call lasts. */
  async *taking(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const chunks = body[Symbol.asyncIterator]()
    const noted = (error: unknown): never => {
      this.#ofBody = { error }
      throw error
    }
    try {
      for (;;) {
        this.waitForCaller(true)
        const next = await untilAborted(chunks.next().catch(noted), this.signal)
        this.waitForCaller(false)
        if (next.done === true) return
        yield next.value
      }
    } finally {
      // Not awaited: the body may be stuck in its own wait.
      chunks.return?.().catch(() => {})
    }
  }

  /** What the caller gets for a failure of the work. */
  failure(error: unknown, translate: Translate): unknown {
    this.#hasFailed = true
    if (this.#ofBody !== undefined) return this.#ofBody.error
    const outcome = this.#outcome
    if (!this.signal.aborted) {
      const translated = translate(error)
      return outcome === 'none' || translated.outcome === undefined
        ? withOutcome(translated, outcome)
        : translated
    }
    const cause: unknown = this.signal.reason
    if (cause instanceof TimeUp) return new AlthingError('timeout', cause.message, { outcome })
    if (this.#closing.aborted) return withOutcome(closedBlobs(), outcome)
    return new AlthingError('aborted', 'the call was aborted by its signal', { outcome, cause })
  }

  /** Lets go of timer and listeners. */
  end(): void {
    this.#isOver = true
    if (!this.signal.aborted && !this.#hasFailed) this.#pending?.answered()
    this.#pending?.end()
    this.#timer?.cancel()
    this.#linked.release()
  }
}

class TimeUp extends Error {}

/** The calls of one client. The caller is answered as soon as its call ends; the work notices at its next step, and tidies up. */
export class BlobCalls {
  readonly #world: Pick<World, 'timers'>
  readonly #bursts: BurstTracker
  readonly #translate: Translate
  readonly #closing = sharedAbortController()
  readonly #underWay = new Set<Promise<unknown>>()

  constructor(world: Pick<World, 'clock' | 'timers'>, translate: Translate) {
    this.#bursts = new BurstTracker(world)
    this.#world = world
    this.#translate = translate
  }

  async run<T>(options: CallOptions, work: (call: BlobCall) => Promise<T>): Promise<T> {
    const call = new BlobCall(this.#world, options, this.#closing.signal, this.#bursts)
    try {
      call.step()
      return await untilAborted(this.#tracked(work(call)), call.signal)
    } catch (error) {
      throw call.failure(error, this.#translate)
    } finally {
      call.end()
    }
  }

  /** The body of a `get`: a call of its own, from the first chunk that is asked for. */
  async *stream(
    options: CallOptions,
    read: (call: BlobCall) => AsyncGenerator<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    const call = new BlobCall(this.#world, options, this.#closing.signal, this.#bursts)
    const chunks = read(call)
    const giveUp = (): void => void this.#tracked(chunks.return(undefined))
    call.signal.addEventListener('abort', giveUp, { once: true })
    try {
      for (;;) {
        call.waitForCaller(false)
        const next = await untilAborted(chunks.next(), call.signal)
        if (next.done === true) return
        call.waitForCaller(true)
        yield next.value
      }
    } catch (error) {
      throw call.failure(error, this.#translate)
    } finally {
      call.end()
      giveUp()
    }
  }

  /** Ends the calls, and waits until their work has tidied up. */
  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.allSettled(this.#underWay)
  }

  #tracked<T>(work: Promise<T>): Promise<T> {
    const forget = (): boolean => this.#underWay.delete(work)
    this.#underWay.add(work)
    work.then(forget, forget)
    return work
  }
}

export function closedBlobs(): AlthingError {
  return refusal('closed', 'the blob storage client is closed')
}
