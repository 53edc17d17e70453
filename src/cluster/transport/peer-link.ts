import { backoffMs } from '../../core/base/backoff.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { type Connection, maxFrameBytes, type Timer, type World } from '../../core/contracts/world.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import { encodeFrame, type GroupMessage, messageBytes } from './message-codec.ts'

export interface PeerLinkOptions {
  readonly world: World
  readonly self: NodeId
  /** The first frame on the connection: it says who is calling. */
  readonly hello: Uint8Array
  /** Bytes waiting for the peer past which messages to it are dropped: raft sends again what matters (default 32 MiB). */
  readonly maxQueuedBytes?: number
  /**
   * When messages have been sent to the peer for so long and none has come from it, the connection to it is made anew: one to a machine that lost power hangs
   * for minutes after that machine is back (default 3000).
   */
  readonly maxSilenceMs?: number
}

export interface PeerLinkState {
  /** What was under way may be lost. */
  broken(): void
  /** The connection stands. */
  connected(): void
  /** The peer has sent something on the connection that this side dialled: it says why it will not have us. */
  answered(frame: Uint8Array): void
  /** The peer's machine answers that nobody listens there any more. */
  gone(): void
}

/** Between attempts to connect: doubling, with jitter. */
const reconnect = { minMs: 20, maxMs: 1_000 }
/** A connection is replaced at the peer's call only from this age on, or two nodes would answer each other's calls for ever. */
const minReplaceAgeMs = 3_000
/** Calls that are further apart have different causes. */
const callsApartMs = 30_000
/** Bytes of messages, about, past which a frame is sent without waiting for more. */
const frameBytesFull = 128 * 1024

/**
 * The connection that this node dialled to one peer, made anew whenever it breaks. Messages that are sent by one piece of work share a frame: it leaves when the microtasks
 * of that work have run, which costs an append nothing; only what can wait is left to the end of the turn of the loop, where the timers of all groups have run.
 */
export class PeerLink {
  readonly address: string
  readonly #peer: NodeId
  readonly #options: PeerLinkOptions
  readonly #world: World
  readonly #state: PeerLinkState
  readonly #abort = new AbortController()
  #connection: Connection | undefined
  #retry: Timer | undefined
  #attempts = 0
  /** Why there is no connection, as it was logged last. */
  #toldReason: unknown
  #connectedMs = 0
  #calledMs: number | undefined
  #replaceAgeMs = minReplaceAgeMs
  /** When the first message left since the last one came from the peer. */
  #unansweredSinceMs: number | undefined
  #waiting: GroupMessage[] = []
  #waitingBytes = 0
  #isFlushSoon = false
  #isFlushLater = false

  constructor(options: PeerLinkOptions, peer: NodeId, address: string, state: PeerLinkState) {
    this.#options = options
    this.#world = options.world
    this.#peer = peer
    this.address = address
    this.#state = state
  }

  get isConnected(): boolean {
    return this.#connection !== undefined
  }

  start(): void {
    void this.#dial()
  }

  send(item: GroupMessage, canWait: boolean): void {
    const connection = this.#connection
    if (connection === undefined || !this.#canTake(connection)) return
    const bytes = messageBytes(item.message)
    if (this.#waitingBytes > 0 && this.#waitingBytes + bytes > frameBytesFull) this.#flush()
    this.#waiting.push(item)
    this.#waitingBytes += bytes
    this.#armFlush(canWait)
  }

  /** One frame by itself. */
  sendFrame(frame: Uint8Array): void {
    const connection = this.#connection
    if (connection !== undefined && this.#canTake(connection)) connection.send(frame)
  }

  /** The peer has called: it is there now. An attempt under way may have begun before, and hang; it is not waited for, nor is the next one. */
  called(): void {
    const beforeMs = this.#calledMs
    const nowMs = this.#world.clock.monotonicMs()
    this.#calledMs = nowMs
    if (nowMs - (beforeMs ?? nowMs) > callsApartMs) this.#replaceAgeMs = minReplaceAgeMs
    if (this.#connection !== undefined) {
      if (beforeMs !== undefined && nowMs - this.#connectedMs >= this.#replaceAgeMs) this.#replace()
      return
    }
    this.#attempts = 0
    this.#retry?.cancel()
    this.#retry = undefined
    void this.#dial()
  }

  /** Something came from the peer. */
  heard(): void {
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

  #canTake(connection: Connection): boolean {
    const { maxQueuedBytes = 32 * 1024 * 1024 } = this.#options
    if (connection.queuedBytes + this.#waitingBytes > maxQueuedBytes) return false
    if (!this.#isSilent()) return true
    this.#lost(connection, new Error('the peer has stopped responding'))
    connection.close()
    return false
  }

  #isSilent(): boolean {
    const nowMs = this.#world.clock.monotonicMs()
    this.#unansweredSinceMs ??= nowMs
    return nowMs - this.#unansweredSinceMs > (this.#options.maxSilenceMs ?? 3_000)
  }

  #armFlush(canWait: boolean): void {
    if (this.#isFlushSoon || (canWait && this.#isFlushLater)) return
    if (canWait) {
      this.#isFlushLater = true
      this.#world.timers.immediate(() => {
        this.#isFlushLater = false
        this.#flush()
      })
    } else {
      this.#isFlushSoon = true
      void Promise.resolve().then(() => {
        this.#isFlushSoon = false
        this.#flush()
      })
    }
  }

  #flush(): void {
    const messages = this.#waiting
    if (messages.length === 0) return
    this.#waiting = []
    this.#waitingBytes = 0
    if (this.#connection === undefined) return
    const frame = encodeFrame({ from: this.#options.self, to: this.#peer, messages })
    if (frame.byteLength <= maxFrameBytes) this.#connection.send(frame)
    else this.#logTooLarge(frame.byteLength)
  }

  #logTooLarge(bytes: number): void {
    this.#world.logger.log(
      'error',
      'dropped a message to a peer, because it exceeds the maximum frame size',
      {
        peer: this.#peer,
        bytes,
      },
    )
  }

  /** `replaced` stays in use until the new connection is open. */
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
        frame: (frame) => this.#state.answered(frame),
        closed: (error) => this.#lost(connection, error),
      })
      connection.send(this.#options.hello)
      this.#connection = connection
      replaced?.close()
      this.#connectedMs = this.#world.clock.monotonicMs()
      this.#log('connected to peer', { address: this.address })
      // What raft believed to be in flight on the connection before may never have left.
      this.#state.broken()
      this.#state.connected()
    } catch (error) {
      if (this.#connection !== undefined) return
      const { isRefused, reason } = (isAlthingError(error) && error.details) || {}
      if (isRefused === true) this.#state.gone()
      else this.#tellOnce(reason)
      this.#retryLater()
    }
  }

  #lost(connection: Connection, error: Error | undefined): void {
    if (this.#connection !== connection) return
    this.#connection = undefined
    this.#unansweredSinceMs = undefined
    this.#waiting = []
    this.#waitingBytes = 0
    this.#log('connection to peer lost', { reason: error?.message })
    this.#state.broken()
    if (this.#abort.signal.aborted) return
    const livedMs = this.#world.clock.monotonicMs() - this.#connectedMs
    if (livedMs < reconnect.maxMs) {
      // One that will not have this node closes at once, again and again.
      this.#retryLater()
      return
    }
    this.#attempts = 0
    this.#toldReason = undefined
    // At once: a process that has ended is known by it.
    void this.#dial()
  }

  /** A peer that is down is nothing new; one whose certificate is refused, or whose name is not known, needs somebody. */
  #tellOnce(reason: unknown): void {
    if (reason === undefined || reason === this.#toldReason) return
    this.#toldReason = reason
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
