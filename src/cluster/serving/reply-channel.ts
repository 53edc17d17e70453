import { AlthingError, asAlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { type Connection, maxFrameBytes } from '../../core/contracts/world.ts'
import { encodeError, encodeReply, encodeReplyAround, malformed, replyStatus } from '../client/protocol.ts'
import type { ClientSessionOptions } from './client-session.ts'
import type { Callback, Feed } from '../store/group-copy.ts'

/** A watch, or a feed of another model. */
interface Following {
  /** Throws when the client may not follow it any more. */
  readonly check: () => void
  /** `undefined` while it is being set. */
  feed: Feed | undefined
}

/** Bytes waiting for a client past which its watchers are set aside until it has read them. */
const maxWatchBytes = 1024 * 1024
/** Bytes waiting for a client past which it is cut off: it does not read its replies. */
const maxQueuedBytes = 64 * 1024 * 1024
const maxWatchers = 10_000

export type StartFeed = (isCancelled: () => boolean, started: Callback<Feed>) => void
type Options = Pick<ClientSessionOptions, 'connection' | 'logger' | 'ended'> & { answered(id: number): void }

/** Sends replies and watch events to one client, with backpressure. */
export class ReplyChannel {
  readonly #options: Options
  readonly #connection: Connection
  readonly #followed = new Map<number, Following>()
  /** Watches set aside until the client has read what it was sent, in the order in which they will go on. */
  readonly #pausedWatches = new Set<number>()
  /** {@link maxQueuedBytes}, and on top of it what a batch left to be read. */
  #deafBytes = maxQueuedBytes
  isClosed = false

  constructor(options: Options) {
    this.#options = options
    this.#connection = options.connection
  }

  listen(receive: (frame: Uint8Array) => void): void {
    this.#connection.handle({
      frame: receive,
      closed: () => this.#closed(),
      drained: () => this.#resumeWatches(),
    })
  }

  close(): void {
    this.#connection.close()
    this.#closed()
  }

  assertCanFollow(id: number): void {
    if (this.#followed.size >= maxWatchers)
      throw new AlthingError('overloaded', `the limit of ${maxWatchers} watches on one connection is reached`)
    if (this.#followed.has(id)) throw invalidArgument('id', id, 'unique among the watches of the connection')
  }

  /** Registers a watch or feed, which `start` opens. Nothing is sent after it is cancelled. */
  follow(id: number, check: () => void, start: StartFeed): void {
    if (this.isClosed || this.#followed.has(id)) return
    const following: Following = { check, feed: undefined }
    this.#followed.set(id, following)
    const isCancelled = (): boolean => this.isClosed || this.#followed.get(id) !== following
    const started = (error: AlthingError | undefined, feed: Feed | undefined): void => {
      if (error !== undefined || feed === undefined) {
        this.#followed.delete(id)
        this.fail(id, error ?? malformed('watch'))
      } else if (isCancelled()) feed.close()
      else following.feed = feed
    }
    try {
      start(isCancelled, started)
    } catch (error) {
      started(asAlthingError(error), undefined)
    }
  }

  /** Ends the watches that the client no longer has permission for. */
  recheck(): void {
    for (const [id, { check }] of [...this.#followed]) {
      try {
        check()
      } catch (error) {
        this.cancel(id)
        this.fail(id, asAlthingError(error))
      }
    }
  }

  cancelAll(): void {
    for (const id of [...this.#followed.keys()]) this.cancel(id)
  }

  cancel(body: unknown): void {
    if (typeof body !== 'number') return
    this.#followed.get(body)?.feed?.close()
    this.#followed.delete(body)
    this.#pausedWatches.delete(body)
  }

  push(id: number, parts: Iterable<Uint8Array>): boolean {
    if (this.isClosed || this.#cutOffWhenDeaf()) return false
    // Whole, whatever its size: a batch that is begun must be ended, and the next one waits until it has been read.
    for (const part of parts) this.#connection.send(encodeReplyAround(id, replyStatus.more, part))
    this.#deafBytes = Math.max(this.#deafBytes, this.#connection.queuedBytes + maxQueuedBytes)
    if (!this.#isFull) return true
    this.#pausedWatches.add(id)
    return false
  }

  reply(id: number, error: AlthingError | undefined, body: () => unknown): void {
    if (error !== undefined) {
      this.fail(id, error)
      return
    }
    let frame: Uint8Array
    try {
      frame = encodeReply(id, replyStatus.ok, body())
    } catch (refusal) {
      this.fail(id, asAlthingError(refusal))
      return
    }
    if (frame.byteLength <= maxFrameBytes) this.#send(id, frame)
    else this.fail(id, replyTooLarge(frame.byteLength))
  }

  fail(id: number, error: AlthingError): void {
    this.#send(id, encodeReply(id, replyStatus.error, encodeError(error)))
  }

  get #isFull(): boolean {
    return this.#connection.queuedBytes >= maxWatchBytes
  }

  /** Only as many as the connection takes: the others have their turn when it has drained again. */
  #resumeWatches(): void {
    this.#deafBytes = maxQueuedBytes
    for (const id of [...this.#pausedWatches]) {
      if (this.#isFull || this.isClosed) return
      this.#pausedWatches.delete(id)
      this.#followed.get(id)?.feed?.resume()
    }
  }

  #send(id: number, frame: Uint8Array): void {
    this.#options.answered(id)
    if (!this.isClosed && !this.#cutOffWhenDeaf()) this.#connection.send(frame)
  }

  #cutOffWhenDeaf(): boolean {
    if (this.#connection.queuedBytes <= this.#deafBytes) return false
    this.#options.logger.log('warn', 'closing a client connection: it does not read its replies', {
      remote: this.#connection.remoteAddress,
    })
    this.close()
    return true
  }

  #closed(): void {
    if (this.isClosed) return
    this.isClosed = true
    for (const { feed } of this.#followed.values()) feed?.close()
    this.#followed.clear()
    this.#pausedWatches.clear()
    this.#options.ended()
  }
}

/** The call has been carried out; only its answer cannot be given. */
function replyTooLarge(bytes: number): AlthingError {
  return new AlthingError(
    'too-large',
    `the reply has ${bytes} bytes, which exceeds the frame limit of ${maxFrameBytes}`,
    {
      outcome: 'unknown',
    },
  )
}
