import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Timers } from '../../../core/contracts/world.ts'
import type { Attempt } from './attempt.ts'
import type { IncomingRequest } from './client.ts'
import { type Overrides, trailersOf } from './headers.ts'
import { WaitTimer } from './wait-timer.ts'

/** The client's body is too large or has stalled. The gateway answers with `status` and `reason`. */
export class RefusedBody extends Error {
  readonly status: number
  readonly reason: AlthingError

  constructor(status: number, reason: AlthingError) {
    super(reason.message)
    this.status = status
    this.reason = reason
  }
}

export function bodyTooLarge(maxBytes: number): RefusedBody {
  // Clients read the name `requestBodyBytesMax` in the reply.
  const details = { requestBodyBytesMax: maxBytes }
  return new RefusedBody(413, refusal('too-large', `the request's body is over ${maxBytes} bytes`, details))
}

export interface RequestBodyBounds {
  readonly maxRequestBodyBytes: number
  readonly maxReplayBytes: number
  readonly requestTimeoutMs: number
}

/** A client's request body. A short one is buffered, so that it can be sent again. A long one is streamed, once. */
export class RequestBody {
  readonly #request: IncomingRequest
  readonly #bounds: RequestBodyBounds
  readonly #waitTimer: WaitTimer
  readonly #chunks: Buffer[] = []
  #bytes = 0
  #isWhole = false
  #hasStreamed = false

  constructor(request: IncomingRequest, bounds: RequestBodyBounds, timers: Timers) {
    this.#request = request
    this.#bounds = bounds
    this.#waitTimer = new WaitTimer(timers)
    if (request.whole === undefined) return
    this.#chunks.push(request.whole)
    this.#bytes = request.whole.length
    this.#isWhole = true
  }

  static isAnnounced(request: IncomingRequest): boolean {
    const length = request.headers['content-length']
    return request.headers['transfer-encoding'] !== undefined || (length !== undefined && length !== '0')
  }

  get isWhole(): boolean {
    return this.#isWhole
  }

  /** Whether the body can be sent again: it is fully buffered, or none of it has been sent. */
  get canReplay(): boolean {
    return this.#isWhole || !this.#hasStreamed
  }

  /** Whether to send it in chunks, because its length is unknown or trailers follow it. */
  get isChunked(): boolean {
    if (this.#request.headers['transfer-encoding'] === undefined) return false
    return !this.#isWhole || this.#request.rawTrailers.length > 0
  }

  /** The header that tells the instance where the body ends. Empty if the client's `Content-Length` does. */
  get framing(): readonly string[] {
    if (this.#request.headers['transfer-encoding'] === undefined) return []
    return this.isChunked ? ['Transfer-Encoding', 'chunked'] : ['Content-Length', String(this.#bytes)]
  }

  /** Buffers the body up to `maxReplayBytes`. Rejects if the client disconnects or stalls. */
  gather(): Promise<void> {
    const request = this.#request
    return new Promise((resolve, reject) => {
      const stop = (): void => {
        this.#waitTimer.stop()
        request.pause()
        request.off('data', onData).off('end', onEnd).off('close', onClose)
      }
      const awaitMore = (): void =>
        this.#awaitClient((error) => {
          stop()
          reject(error)
        })
      const onData = (chunk: Buffer): void => {
        this.#chunks.push(chunk)
        this.#bytes += chunk.length
        if (this.#bytes <= this.#bounds.maxReplayBytes) awaitMore()
        else {
          stop()
          resolve()
        }
      }
      const onEnd = (): void => {
        if (!request.complete) return
        this.#isWhole = true
        stop()
        resolve()
      }
      const onClose = (): void => {
        stop()
        reject(new Error('the client disconnected while sending the request body'))
      }
      request.on('data', onData).on('end', onEnd).on('close', onClose)
      awaitMore()
    })
  }

  // Sends the body to an instance. A long one is streamed with backpressure, and the timeout runs against whichever
  // side is being waited for. Calls `onFailed` if it grows too large, or if the client stalls.
  sendTo(attempt: Attempt, overrides: Overrides, onFailed: (error: Error) => void): void {
    const request = this.#request
    const end = (rest?: Buffer): void => {
      this.#waitTimer.stop()
      attempt.end(rest, this.isChunked ? trailersOf(request.rawTrailers, overrides) : [])
    }
    if (this.#isWhole) {
      end(this.#chunks.length === 1 ? this.#chunks[0] : Buffer.concat(this.#chunks))
      return
    }
    this.#hasStreamed = true
    const awaitMore = (): void => {
      attempt.awaitClient()
      this.#awaitClient(onFailed)
    }
    const pass = (chunk: Buffer): void => {
      if (attempt.write(chunk)) {
        awaitMore()
        return
      }
      request.pause()
      this.#waitTimer.stop()
      attempt.awaitInstance()
    }
    const onData = (chunk: Buffer): void => {
      this.#bytes += chunk.length
      const { maxRequestBodyBytes: max } = this.#bounds
      if (this.#bytes > max) onFailed(bodyTooLarge(max))
      else pass(chunk)
    }
    const onEnd = (): void => {
      if (request.complete) end()
    }
    attempt.source = {
      drained: () => {
        awaitMore()
        request.resume()
      },
      closed: () => {
        this.#waitTimer.stop()
        request.off('data', onData).off('end', onEnd)
        // Read and drop the rest, or the client's connection could not carry its next request.
        request.resume()
      },
    }
    request.on('data', onData).on('end', onEnd)
    for (const chunk of this.#chunks.splice(0)) pass(chunk)
    // The rest of the body may have arrived while an instance was being chosen.
    if (request.readableEnded) onEnd()
    else if (!attempt.needsDrain) request.resume()
  }

  #awaitClient(onSilent: (error: Error) => void): void {
    const { requestTimeoutMs } = this.#bounds
    this.#waitTimer.start(requestTimeoutMs, () => {
      const message = `the client sent no request body data for ${requestTimeoutMs} ms`
      onSilent(new RefusedBody(408, refusal('timeout', message)))
    })
  }
}
