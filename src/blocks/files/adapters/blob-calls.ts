import { BurstTracker, type PendingCall } from '../../../core/admission/burst-tracker.ts'
import { LinkedSignal } from '../../../core/base/any-signal.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import {
  assertConditions,
  checkConditions,
  noSuchBlob,
  spanOf,
} from '../../../core/contracts/blob-arguments.ts'
import {
  type BlobContent,
  type BlobInfo,
  blobLimits,
  type GetBlobOptions,
} from '../../../core/contracts/blobs.ts'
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

/** Converts a failure of the disk or server to our error. An `outcome` that it sets is kept. */
export type Translate = (error: unknown) => AlthingError

// One call to blob storage, shared by all adapters. It is cancelled by its signal, by closing its client, or when the
// engine makes no progress for `timeoutMs`. It also tracks whether a failure may have changed the blob.
export class BlobCall {
  readonly #world: Pick<World, 'timers'>
  readonly #timeoutMs: number
  readonly #linked: LinkedSignal
  readonly #closing: AbortSignal
  /** Times the call as part of a burst of calls. Without it, the world's plain timers are used. */
  readonly #pending: PendingCall | undefined
  #timer: Timer | undefined
  #isWaitingForCaller = false
  #hasEnded = false
  #hasFailed = false
  #outcome: Outcome = 'none'
  #bodyFailure: { readonly error: unknown } | undefined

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

  /** Records progress, and gives the engine `timeoutMs` for its next step. Throws if the call has ended. */
  step(): void {
    this.signal.throwIfAborted()
    this.#timer?.cancel()
    if (this.#isWaitingForCaller || this.#hasEnded) return
    const timeOut = (): void =>
      this.#linked.abort(
        new TimeUp(`blob storage did not respond within ${Math.max(0, Math.round(this.#timeoutMs))} ms`),
      )
    this.#timer = (this.#pending ?? this.#world.timers).after(this.#timeoutMs, timeOut, true)
  }

  /** Call this before the step that changes the blob. From then on, a failure has the outcome `unknown`. */
  commit(): void {
    this.step()
    this.#outcome = 'unknown'
  }

  /** Pauses or resumes the timeout, which does not run while the caller produces or consumes a chunk. */
  waitForCaller(isWaiting: boolean): void {
    this.#isWaitingForCaller = isWaiting
    this.step()
  }

  /** Yields the chunks of the body that the caller is uploading. The timeout pauses while it waits for the caller. */
  async *taking(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    const chunks = body[Symbol.asyncIterator]()
    const rememberFailure = (error: unknown): never => {
      this.#bodyFailure = { error }
      throw error
    }
    try {
      for (;;) {
        this.waitForCaller(true)
        const next = await untilAborted(chunks.next().catch(rememberFailure), this.signal)
        this.waitForCaller(false)
        if (next.done === true) return
        yield next.value
      }
    } finally {
      // Not awaited, since the body may be stuck in a wait of its own.
      chunks.return?.().catch(() => {})
    }
  }

  /** Converts a failure of the work to the error that the caller gets. */
  failure(error: unknown, translate: Translate): unknown {
    this.#hasFailed = true
    if (this.#bodyFailure !== undefined) return this.#bodyFailure.error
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

  /** Releases the timer and the listeners. */
  end(): void {
    this.#hasEnded = true
    if (!this.signal.aborted && !this.#hasFailed) this.#pending?.answered()
    this.#pending?.end()
    this.#timer?.cancel()
    this.#linked.release()
  }
}

class TimeUp extends Error {}

interface BlobVersion {
  readonly info: BlobInfo
  read(call: BlobCall, start: number, end: number): AsyncGenerator<Uint8Array>
}

/** Tracks one client's calls. A cancelled call rejects at once, and its work cleans up at its next step. */
export class BlobCalls {
  readonly #world: Pick<World, 'timers'>
  readonly #bursts: BurstTracker
  readonly #translate: Translate
  readonly #closing = sharedAbortController()
  readonly #inFlight = new Set<Promise<unknown>>()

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

  /** Implements `Blobs.get` for an adapter that can `find` the blob's current version. */
  get(
    key: string,
    options: GetBlobOptions,
    find: (call: BlobCall) => Promise<BlobVersion | undefined>,
  ): Promise<BlobContent> {
    return this.run(options, async (call) => {
      const conditions = { ifMatch: options.ifMatch }
      checkConditions(conditions)
      // Without a size, this only validates the range.
      spanOf(options)
      const version = await find(call)
      if (version === undefined) throw noSuchBlob(key)
      const { info } = version
      assertConditions(key, info.etag, conditions)
      const { start, end } = spanOf(options, info.size)
      return { info, body: this.#stream(options, (bodyCall) => version.read(bodyCall, start, end)) }
    })
  }

  /** Streams the body of a `get` as a separate call, which starts when the first chunk is requested. */
  async *#stream(
    options: CallOptions,
    read: (call: BlobCall) => AsyncGenerator<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    const call = new BlobCall(this.#world, options, this.#closing.signal, this.#bursts)
    const chunks = read(call)
    const stopReading = (): void => void this.#tracked(chunks.return(undefined))
    call.signal.addEventListener('abort', stopReading, { once: true })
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
      stopReading()
    }
  }

  /** Cancels the calls, and waits until their work has cleaned up. */
  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.allSettled(this.#inFlight)
  }

  #tracked<T>(work: Promise<T>): Promise<T> {
    const forget = (): boolean => this.#inFlight.delete(work)
    this.#inFlight.add(work)
    work.then(forget, forget)
    return work
  }
}

export function closedBlobs(): AlthingError {
  return refusal('closed', 'the blob storage client is closed')
}
