import { backoffMs } from '../../core/base/backoff.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { type Connection, maxFrameBytes, type Timer, type World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { encodeFrame, type GroupMessage, messageBytes } from './message-codec.ts'

/** Messages are dropped while this many bytes are queued. The protocols resend what matters. */
const maxQueuedBytes = 32 * 1024 * 1024
/**
 * A link reconnects if the peer stays silent this long after a message was sent to it. A connection to a machine that
 * lost power would otherwise hang for minutes after the machine is back.
 */
const maxSilenceMs = 3_000

export interface PeerLinkOptions {
  readonly world: World
  readonly self: NodeId
  /** The handshake: the first frame on the connection, which identifies this node. */
  readonly hello: Uint8Array
}

/** The callbacks through which a link reports the state of its connection. */
export interface PeerLinkHandler {
  /** Called when messages in flight may have been lost. */
  broken(): void
  connected(): void
  /** Called when the peer replies on the outgoing connection, which it does only to reject this node. */
  answered(frame: Uint8Array): void
  /** Called when the peer's host refuses the connection. */
  gone(): void
}

/** The exponential backoff between connection attempts. */
const reconnect = { minMs: 20, maxMs: 1_000 }
/** The peer's dialing replaces only a connection this old. Otherwise two nodes would redial each other forever. */
const minReplaceAgeMs = 3_000
/** Incoming connections that are further apart than this are treated as unrelated. */
const unrelatedDialsMs = 30_000
/** A frame of about this size is sent without waiting for more messages. */
const fullFrameBytes = 128 * 1024

/**
 * This node's outgoing connection to one peer, which reconnects whenever it breaks.
 *
 * Messages are batched into a frame that is sent in a microtask, which adds no latency to an append. Messages that
 * can wait are sent at the end of the event loop turn, after the timers of all groups have run.
 */
export class PeerLink {
  readonly address: string
  readonly #peer: NodeId
  readonly #options: PeerLinkOptions
  readonly #world: World
  readonly #handler: PeerLinkHandler
  readonly #abort = new AbortController()
  #connection: Connection | undefined
  #retry: Timer | undefined
  #attempts = 0
  /** The last logged reason for failing to connect. */
  #loggedReason: unknown
  #connectedMs = 0
  /** When the peer last connected to this node. */
  #peerDialedMs: number | undefined
  #replaceAgeMs = minReplaceAgeMs
  /** When the oldest message was sent that the peer has not followed with one of its own. */
  #unansweredSinceMs: number | undefined
  #batch: GroupMessage[] = []
  #batchBytes = 0
  #hasMicrotaskFlush = false
  #hasEndOfTurnFlush = false

  constructor(options: PeerLinkOptions, peer: NodeId, address: string, handler: PeerLinkHandler) {
    this.#options = options
    this.#world = options.world
    this.#peer = peer
    this.address = address
    this.#handler = handler
  }

  get isConnected(): boolean {
    return this.#connection !== undefined
  }

  start(): void {
    void this.#dial()
  }

  /** Adds a message to the batch, or drops it. With `canWait`, it may wait until the end of the event loop turn. */
  send(item: GroupMessage, canWait: boolean): void {
    const connection = this.#connection
    if (connection === undefined || !this.#canSend(connection)) return
    const bytes = messageBytes(item.message)
    if (this.#batchBytes > 0 && this.#batchBytes + bytes > fullFrameBytes) this.#flush()
    this.#batch.push(item)
    this.#batchBytes += bytes
    this.#scheduleFlush(canWait)
  }

  /** Sends a frame without batching. */
  sendFrame(frame: Uint8Array): void {
    const connection = this.#connection
    if (connection !== undefined && this.#canSend(connection)) connection.send(frame)
  }

  /** Called when the peer has dialed this node, so it is up. Dials at once, since an earlier attempt may hang. */
  peerDialed(): void {
    const previousMs = this.#peerDialedMs
    const nowMs = this.#world.clock.monotonicMs()
    this.#peerDialedMs = nowMs
    if (previousMs !== undefined && nowMs - previousMs > unrelatedDialsMs)
      this.#replaceAgeMs = minReplaceAgeMs
    if (this.#connection !== undefined) {
      if (previousMs !== undefined && nowMs - this.#connectedMs >= this.#replaceAgeMs) this.#replace()
      return
    }
    this.#attempts = 0
    this.#retry?.cancel()
    this.#retry = undefined
    void this.#dial()
  }

  /** Called when a frame has arrived from the peer. */
  frameReceived(): void {
    this.#unansweredSinceMs = undefined
  }

  close(): void {
    this.#flush()
    this.#abort.abort()
    this.#retry?.cancel()
    this.#connection?.close()
    this.#connection = undefined
  }

  /**
   * A peer dials again when it hears nothing, so our connection may be dead although its messages arrive.
   * Ours may also just be slow, so each replacement gets twice as long to deliver a large frame.
   */
  #replace(): void {
    this.#replaceAgeMs *= 2
    void this.#dial(this.#connection)
  }

  /** Whether the connection has room and the peer still responds. Closes the connection to a silent peer. */
  #canSend(connection: Connection): boolean {
    if (connection.queuedBytes + this.#batchBytes > maxQueuedBytes) return false
    if (!this.#isSilent()) return true
    this.#onConnectionLost(connection, new Error('the peer has stopped responding'))
    connection.close()
    return false
  }

  #isSilent(): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    this.#unansweredSinceMs ??= nowMs
    return nowMs - this.#unansweredSinceMs > maxSilenceMs
  }

  #scheduleFlush(canWait: boolean): void {
    if (this.#hasMicrotaskFlush || (canWait && this.#hasEndOfTurnFlush)) return
    if (canWait) {
      this.#hasEndOfTurnFlush = true
      this.#world.timers.immediate(() => {
        this.#hasEndOfTurnFlush = false
        this.#flush()
      })
    } else {
      this.#hasMicrotaskFlush = true
      void Promise.resolve().then(() => {
        this.#hasMicrotaskFlush = false
        this.#flush()
      })
    }
  }

  #flush(): void {
    const messages = this.#batch
    if (messages.length === 0) return
    this.#batch = []
    this.#batchBytes = 0
    if (this.#connection === undefined) return
    const frame = encodeFrame({ from: this.#options.self, to: this.#peer, messages })
    if (frame.byteLength <= maxFrameBytes) this.#connection.send(frame)
    else this.#logTooLarge(frame.byteLength)
  }

  #logTooLarge(bytes: number): void {
    this.#world.logger.log(
      'error',
      'dropped a message to a peer, because it exceeds the maximum frame size',
      { peer: this.#peer, bytes },
    )
  }

  /** Opens a connection, and retries later if that fails. `replaced` stays in use until the new one is open. */
  async #dial(replaced?: Connection): Promise<void> {
    try {
      const connection = await this.#world.network.connect(this.address, {
        delivery: 'datagram',
        as: 'node',
        timeoutMs: 1_000,
        signal: this.#abort.signal,
      })
      if (this.#abort.signal.aborted || (this.#connection !== undefined && this.#connection !== replaced)) {
        connection.close()
        return
      }
      connection.handle({
        frame: (frame) => this.#handler.answered(frame),
        closed: (error) => this.#onConnectionLost(connection, error),
      })
      connection.send(this.#options.hello)
      this.#connection = connection
      replaced?.close()
      this.#connectedMs = this.#world.clock.monotonicMs()
      this.#log('connected to peer', { address: this.address })
      // Messages that were in flight on the previous connection may never have been sent.
      this.#handler.broken()
      this.#handler.connected()
    } catch (error) {
      if (this.#connection !== undefined) return
      const { isRefused, reason } = (isAlthingError(error) && error.details) || {}
      if (isRefused === true) this.#handler.gone()
      else this.#warnOnce(reason)
      this.#retryLater()
    }
  }

  /** Drops the batch, tells the handler, and reconnects. */
  #onConnectionLost(connection: Connection, error: Error | undefined): void {
    if (this.#connection !== connection) return
    this.#connection = undefined
    this.#unansweredSinceMs = undefined
    this.#batch = []
    this.#batchBytes = 0
    this.#log('connection to peer lost', { reason: error?.message })
    this.#handler.broken()
    if (this.#abort.signal.aborted) return
    const livedMs = this.#world.clock.monotonicMs() - this.#connectedMs
    if (livedMs < reconnect.maxMs) {
      // A peer that rejects this node closes every connection at once, so back off.
      this.#retryLater()
      return
    }
    this.#attempts = 0
    this.#loggedReason = undefined
    // Dial at once: a refused connection shows quickly that the peer's process has ended.
    void this.#dial()
  }

  /** Logs a reason that needs an operator, such as a rejected certificate or an unknown host name. */
  #warnOnce(reason: unknown): void {
    if (reason === undefined || reason === this.#loggedReason) return
    this.#loggedReason = reason
    this.#world.logger.log('warn', 'cannot connect to another node of the cluster; retrying', {
      peer: this.#peer,
      address: this.address,
      reason,
    })
  }

  #retryLater(): void {
    if (this.#abort.signal.aborted || this.#retry !== undefined) return
    const delayMs = backoffMs(this.#world.random, reconnect, this.#attempts++)
    this.#retry = this.#world.timers.after(delayMs, () => {
      this.#retry = undefined
      void this.#dial()
    })
  }

  #log(message: string, fields: Readonly<Record<string, unknown>>): void {
    this.#world.logger.log('debug', message, { peer: this.#peer, ...fields })
  }
}
