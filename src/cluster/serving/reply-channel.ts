import { AlthingError, asAlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { type Connection, maxFrameBytes } from '../../core/contracts/world.ts'
import { encodeError, encodeReply, encodeReplyAround, malformed, replyStatus } from '../client/protocol.ts'
import type { ClientSessionOptions } from './client-session.ts'
import type { Callback, Feed } from '../store/group-copy.ts'

/** A stream that the client follows: a watch, or a similar feed of a group that is not a key-value store. */
interface Following {
  /** Throws if the client may no longer follow it. */
  readonly check: () => void
  /** `undefined` while it is being opened. */
  feed: Feed | undefined
}

/** With this many bytes queued for a client, its watches are paused until it has read them. */
const maxWatchBytes = 1024 * 1024
/** With this many bytes queued, a client is disconnected, since it does not read its replies. */
const maxQueuedBytes = 64 * 1024 * 1024
const maxWatchers = 10_000

export type StartFeed = (isCancelled: () => boolean, started: Callback<Feed>) => void
type Options = Pick<ClientSessionOptions, 'connection' | 'logger' | 'ended'> & { answered(id: number): void }

/** Sends replies and watch events to one client, with backpressure. */
export class ReplyChannel {
  readonly #options: Options
  readonly #connection: Connection
  readonly #followed = new Map<number, Following>()
  /** The watches that are paused until the client catches up, in the order in which they will resume. */
  readonly #pausedWatches = new Set<number>()
  /** The queue size at which the client is disconnected: {@link maxQueuedBytes} plus any unread watch batch. */
  #disconnectBytes = maxQueuedBytes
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

  /** Sends one batch of a watch. Returns false if the watch must pause until the client has read more. */
  push(id: number, parts: Iterable<Uint8Array>): boolean {
    if (this.isClosed || this.#disconnectIfNotReading()) return false
    // Send the whole batch, whatever its size. The next one waits until it has been read.
    for (const part of parts) this.#connection.send(encodeReplyAround(id, replyStatus.more, part))
    this.#disconnectBytes = Math.max(this.#disconnectBytes, this.#connection.queuedBytes + maxQueuedBytes)
    if (!this.#mustPauseWatches) return true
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

  get #mustPauseWatches(): boolean {
    return this.#connection.queuedBytes >= maxWatchBytes
  }

  /** Resumes paused watches until the connection is full again. The rest wait for the next drain. */
  #resumeWatches(): void {
    this.#disconnectBytes = maxQueuedBytes
    for (const id of [...this.#pausedWatches]) {
      if (this.#mustPauseWatches || this.isClosed) return
      this.#pausedWatches.delete(id)
      this.#followed.get(id)?.feed?.resume()
    }
  }

  #send(id: number, frame: Uint8Array): void {
    this.#options.answered(id)
    if (!this.isClosed && !this.#disconnectIfNotReading()) this.#connection.send(frame)
  }

  #disconnectIfNotReading(): boolean {
    if (this.#connection.queuedBytes <= this.#disconnectBytes) return false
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

/** The call was carried out, so its outcome is `unknown`. Only its reply cannot be sent. */
function replyTooLarge(bytes: number): AlthingError {
  return new AlthingError(
    'too-large',
    `the reply has ${bytes} bytes, which exceeds the frame limit of ${maxFrameBytes}`,
    { outcome: 'unknown' },
  )
}
