// One gRPC call on the server, as bytes: messages in, messages out, and a status at the end.
import type { CallerOrigin } from '../../../cluster/access/access-control.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import type { CallForm } from './call-form.ts'
import { timeoutMsOf } from './framing.ts'
import { type GrpcCode, GrpcError } from './grpc-error.ts'
import type { StreamListener } from './http2/http2-stream.ts'

/** The incoming stream of a call's request. */
export interface CallInput {
  readonly headers: { get(name: string): string | undefined }
  listener: StreamListener | undefined
  pause(): void
  resume(): void
}

/** What the calls of one server share. */
export interface CallHost {
  readonly world: World
  /** How many more bytes of unread requests the server may buffer. */
  roomBytes: number
}

/** A timer holds no more than 2^31 ms. A client that waits longer cancels by itself. */
const maxTimedMs = 2 ** 31 - 1

export class GrpcCall implements StreamListener {
  readonly origin: CallerOrigin
  /** Called when the call is over. Cheaper than {@link signal}. */
  onEnd: (() => void) | undefined
  readonly #host: CallHost
  readonly #stream: CallInput
  readonly #form: CallForm
  #deadlineMs: number | undefined
  #timer: Timer | undefined
  #abort: AbortController | undefined
  #wakeReceiver: (() => void) | undefined
  #drained: PromiseWithResolvers<void> | undefined
  /** This call's share of the server's `roomBytes`. */
  #chargedBytes = 0
  #isInputOver = false
  #isEnded = false
  #outcome: GrpcCode | 'ok' = 'canceled'

  constructor(host: CallHost, stream: CallInput, origin: CallerOrigin, form: CallForm) {
    this.origin = origin
    this.#host = host
    this.#stream = stream
    this.#form = form
    stream.listener = this
  }

  /** Fires when the call is over: answered, cancelled, past its deadline, or cut off. */
  get signal(): AbortSignal {
    this.#abort ??= new AbortController()
    if (this.#isEnded) this.#abort.abort()
    return this.#abort.signal
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** The call's status, once it is over. */
  get outcome(): GrpcCode | 'ok' {
    return this.#outcome
  }

  /** The time until the client's deadline, if it has set one. */
  get remainingMs(): number | undefined {
    if (this.#deadlineMs === undefined) return undefined
    return this.#deadlineMs - this.#host.world.clock.monotonicMs()
  }

  metadata(name: string): string | undefined {
    return this.#stream.headers.get(name)
  }

  /** Starts the timer for the client's deadline. Throws a `GrpcError`. */
  startDeadline(): void {
    const text = this.metadata('grpc-timeout')
    const timeoutMs = text === undefined ? Number.POSITIVE_INFINITY : timeoutMsOf(text)
    if (timeoutMs > maxTimedMs) return
    const { clock, timers } = this.#host.world
    this.#deadlineMs = clock.monotonicMs() + timeoutMs
    this.#timer = timers.after(timeoutMs, () =>
      this.fail(new GrpcError('deadlineExceeded', 'context deadline exceeded')),
    )
  }

  /** Returns the next message, or `undefined` after the last. One caller at a time. Rejects with a `GrpcError`. */
  async receive(): Promise<Buffer | undefined> {
    while (!this.#isEnded) {
      const message = this.#form.reader.next(this.#isInputOver)
      if (message !== undefined) {
        this.#charge(this.#form.reader.heldBytes)
        return message
      }
      if (this.#isInputOver) {
        if (this.#form.reader.heldBytes > 0)
          throw new GrpcError('internal', 'grpc: the last message is cut short')
        break
      }
      this.#stream.resume()
      await new Promise<void>((resolve) => {
        this.#wakeReceiver = resolve
      })
      this.#wakeReceiver = undefined
    }
    return undefined
  }

  // Sends a message. If the client has no room for more, returns a promise that resolves when it has, or the call ends.
  send(message: Uint8Array): Promise<void> | undefined {
    if (this.#isEnded) return undefined
    if (this.#form.write(message)) return undefined
    this.#drained ??= Promise.withResolvers()
    return this.#drained.promise
  }

  /** Sends the headers, if they have not gone yet. */
  begin(): void {
    if (!this.#isEnded) this.#form.begin()
  }

  /** Ends the call successfully, after `last`. Does nothing once the call is over. */
  finish(last?: Uint8Array): void {
    if (this.#isEnded) return
    this.#outcome = 'ok'
    this.#form.finish(last)
    this.#release()
  }

  /** Ends the call with an error. Does nothing once the call is over. */
  fail(error: GrpcError): void {
    if (this.#isEnded) return
    this.#outcome = error.code
    this.#form.fail(error)
    this.#release()
  }

  received(chunk: Buffer): void {
    if (this.#isEnded) return
    this.#form.reader.add(chunk)
    this.#charge(this.#form.reader.heldBytes)
    if (this.#host.roomBytes < 0)
      this.fail(new GrpcError('resourceExhausted', 'grpc: too many unread requests'))
    else if (this.#wakeReceiver !== undefined) this.#wakeReceiver()
    // No handler is reading, so let HTTP/2's flow control hold the client back.
    else this.#stream.pause()
  }

  inputEnded(): void {
    this.#isInputOver = true
    this.#wakeReceiver?.()
  }

  drained(): void {
    this.#drained?.resolve()
    this.#drained = undefined
  }

  closed(): void {
    this.#release()
  }

  #charge(bytes: number): void {
    this.#host.roomBytes -= bytes - this.#chargedBytes
    this.#chargedBytes = bytes
  }

  #release(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#charge(0)
    this.#timer?.cancel()
    this.#abort?.abort()
    this.onEnd?.()
    this.#wakeReceiver?.()
    this.#drained?.resolve()
  }
}
