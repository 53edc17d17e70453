import type { Timers } from '../../../core/contracts/world.ts'
import type { Attempt } from './attempt.ts'
import type { IncomingRequest } from './client.ts'
import { type Overrides, trailersOf } from './headers.ts'
import { WaitTimer } from './wait-timer.ts'

export class BodyTooLargeError extends Error {
  override readonly name = 'BodyTooLargeError'
}

export class ClientSilentError extends Error {
  override readonly name = 'ClientSilentError'
}

export interface RequestBodyBounds {
  readonly maxRequestBodyBytes: number
  readonly maxReplayBytes: number
  readonly requestTimeoutMs: number
}

/**
 * A request's body: held whole when it is short, so that it can be sent again; else its beginning is held and the rest flows through at the pace of the
 * instance, once.
 */
export class RequestBody {
  readonly #request: IncomingRequest
  readonly #bounds: RequestBodyBounds
  readonly #waitTimer: WaitTimer
  readonly #chunks: Buffer[] = []
  #bytes = 0
  #isWhole = false
  #isSpent = false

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

  static announcedBytes(request: IncomingRequest): number {
    return Number(request.headers['content-length'] ?? 0)
  }

  get isWhole(): boolean {
    return this.#isWhole
  }

  /** Nothing of it has gone out, or all of it is held. */
  get canReplay(): boolean {
    return this.#isWhole || !this.#isSpent
  }

  /** Sent in chunks: its length is not known, or fields follow it. */
  get isChunked(): boolean {
    if (this.#request.headers['transfer-encoding'] === undefined) return false
    return !this.#isWhole || this.#request.rawTrailers.length > 0
  }

  /** The field that tells the instance where the body ends; none when the client's own `Content-Length` does. */
  get framing(): readonly string[] {
    if (this.#request.headers['transfer-encoding'] === undefined) return []
    return this.isChunked ? ['Transfer-Encoding', 'chunked'] : ['Content-Length', String(this.#bytes)]
  }

  /** Resolves once the body is whole, or longer than what is held. Rejects when the client breaks off or falls silent. */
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

  /** Sends all of it. A long one can be sent once; `onFailed` hears when it becomes too long, or the client falls silent. */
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
    this.#isSpent = true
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
      if (this.#bytes > max) onFailed(new BodyTooLargeError(`the body is longer than ${max} bytes`))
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
        // What is left must be read, or the connection could not be used for the next request.
        request.resume()
      },
    }
    request.on('data', onData).on('end', onEnd)
    for (const chunk of this.#chunks.splice(0)) pass(chunk)
    // All of it may have come while the way to the instance was sought.
    if (request.readableEnded) onEnd()
    else if (!attempt.needsDrain) request.resume()
  }

  #awaitClient(onSilent: (error: Error) => void): void {
    const { requestTimeoutMs } = this.#bounds
    this.#waitTimer.start(requestTimeoutMs, () =>
      onSilent(new ClientSilentError(`the client sent no request body data for ${requestTimeoutMs} ms`)),
    )
  }
}
