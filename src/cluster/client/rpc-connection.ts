import { onTicks } from '../../core/contracts/beat.ts'
import { SlotTable } from '../../core/base/slot-table.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Connection, Timer, Timers, World } from '../../core/contracts/world.ts'
import type { Member } from '../transport/peer-transport.ts'
import {
  decodeError,
  decodeMembers,
  decodeReply,
  decodeWelcome,
  encodeHello,
  encodeRequest,
  type Hello,
  type Method,
  methods,
  replyStatus,
  type Welcome,
} from './protocol.ts'

/** Receives the replies to one request, ending with a single call of `done`. */
export interface ReplyHandler {
  more?(body: unknown): void
  /** Called once, with the error or with the body of the final reply. */
  done(error: AlthingError | undefined, body: unknown): void
}

export interface RpcConnectionOptions {
  /** The clock, network and disk to run on. */
  readonly world: World
  readonly address: string
  readonly hello: Hello
  /** Whether to authenticate as a client or as a cluster node. Default: `'client'`. */
  readonly as?: 'client' | 'node'
  /** Called when the node reports a new leader. 0 means that none is known. */
  onLeader?(leader: number): void
  /** Called when the node reports a new member list. `version` increases with each change. */
  onMembers?(members: readonly Member[], version: number): void
  /** Called when a node reports that it is busy, so that the client can send fewer requests. */
  onBusy?: ((excess: number) => void) | undefined
  onClosed?(connection: RpcConnection, error: Error | undefined): void
}

/** How long a node counts as busy after it has reported that. */
export const busyMs = 1_000
/** The most requests in flight on one connection. Further ones are refused. */
const maxRequests = 20_000
/** While replies are awaited and nothing arrives, the node is pinged this often. */
const pingMs = 1_000
/** The node counts as lost after this many unanswered pings. A frozen process keeps its connections open. */
const maxUnansweredPings = 3

/** The client side of an RPC connection to one node. */
export class RpcConnection {
  readonly address: string
  readonly welcome: Welcome
  /** Whether the node runs on this machine. */
  readonly isLocal: boolean
  readonly #connection: Connection
  readonly #options: RpcConnectionOptions
  readonly #handlers = new SlotTable<ReplyHandler>()
  #pingTimer: Timer | undefined
  #unansweredPings = 0
  #hasReceived = false
  framesReceived = 0
  #isClosed = false
  #busyAtMs = -Infinity

  /** Connects and performs the handshake. Rejects with `unavailable`, `timeout`, `aborted` or `incompatible-peer`. */
  static async open(
    options: RpcConnectionOptions,
    signal: AbortSignal,
    timeoutMs: number,
  ): Promise<RpcConnection> {
    const { world, address, hello, as = 'client' } = options
    const connection = await world.network.connect(address, { signal, timeoutMs, as })
    return new Promise((resolve, reject) => {
      const finish = (): void => {
        timer.cancel()
        signal.removeEventListener('abort', abort)
      }
      const fail = (error: AlthingError): void => {
        finish()
        connection.close()
        reject(error)
      }
      const abort = (): void =>
        fail(new AlthingError('aborted', `the handshake with ${address} was aborted by the caller`))
      const timer = world.timers.after(timeoutMs, () => {
        fail(new AlthingError('timeout', `${address} did not complete the handshake within ${timeoutMs} ms`))
      })
      connection.handle({
        frame: (frame) => {
          let welcome: Welcome
          try {
            welcome = decodeWelcome(frame)
          } catch (error) {
            fail(error as AlthingError)
            return
          }
          finish()
          // Construct it here, not after an await, since the next frame may arrive in the same turn.
          resolve(new RpcConnection(options, connection, welcome))
        },
        closed: (cause) =>
          fail(
            new AlthingError('unavailable', `${address} closed the connection during the handshake`, {
              cause,
            }),
          ),
      })
      connection.send(encodeHello(hello))
      if (signal.aborted) abort()
      else signal.addEventListener('abort', abort, { once: true })
    })
  }

  private constructor(options: RpcConnectionOptions, connection: Connection, welcome: Welcome) {
    this.address = options.address
    this.welcome = welcome
    this.#options = options
    this.#connection = connection
    this.isLocal = connection.isLocal === true
    connection.handle({
      frame: (frame) => this.#receive(frame),
      closed: (error) => this.#closed(error),
    })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Whether the node has recently reported a backlog of this connection's requests. */
  get isBusy(): boolean {
    return this.#options.world.clock.monotonicMs() - this.#busyAtMs < busyMs
  }

  get requestsInFlight(): number {
    return this.#handlers.size
  }

  /** Sends a request, and returns its id. If it cannot be sent, calls `handler.done` and returns 0. */
  request(method: Method, timeoutMs: number, flags: number, body: unknown, handler: ReplyHandler): number {
    if (this.#isClosed) {
      handler.done(refusal('unavailable', `not connected to ${this.address}`), undefined)
      return 0
    }
    if (this.#handlers.size >= maxRequests) {
      const problem = `${this.#handlers.size} requests are already in flight on this connection; retry later`
      handler.done(refusal('overloaded', problem), undefined)
      return 0
    }
    const id = this.#handlers.add(handler)
    this.#connection.send(encodeRequest(id, method, timeoutMs, flags, body))
    this.#armPing()
    return id
  }

  /** Discards further replies to request `id`. */
  forget(id: number): void {
    this.#handlers.take(id)
  }

  /** Cancels request `id`, and tells the node to end its watch. */
  cancel(id: number): void {
    if (this.#handlers.take(id) === undefined || this.#isClosed) return
    this.#connection.send(encodeRequest(this.#handlers.skip(), methods.cancel, 0, 0, id))
  }

  close(): void {
    this.#connection.close()
    this.#closed(undefined)
  }

  #armPing(timers: Pick<Timers, 'after'> = this.#options.world.timers): void {
    if (this.#pingTimer !== undefined || this.#isClosed) return
    this.#pingTimer = timers.after(pingMs, () => {
      this.#pingTimer = undefined
      this.#ping()
    })
  }

  /**
   * Pings a silent node, and gives it up after several. It counts pings, since after a local stall replies lie
   * unread.
   */
  #ping(): void {
    const isAlive = this.#hasReceived || this.#handlers.size === 0
    this.#hasReceived = false
    this.#unansweredPings = isAlive ? 0 : this.#unansweredPings + 1
    if (this.#unansweredPings > maxUnansweredPings) {
      this.#connection.close()
      this.#closed(new AlthingError('timeout', `${this.address} does not answer`))
      return
    }
    if (this.#handlers.size === 0) return
    if (!isAlive) this.#connection.send(encodeRequest(this.#handlers.skip(), methods.ping, 0, 0, null))
    // A coarse shared timer will do, unless a ping awaits its reply.
    this.#armPing(isAlive ? onTicks(this.#options.world) : undefined)
  }

  #receive(frame: Uint8Array): void {
    this.#hasReceived = true
    this.framesReceived++
    let reply: ReturnType<typeof decodeReply>
    try {
      reply = decodeReply(frame)
      // A reply is `[id, status, body]`. The id 0 marks a notification, which answers no request.
      if (reply[0] === 0) {
        this.#handleNotification(reply[1], reply[2])
        return
      }
    } catch (error) {
      this.#options.world.logger.log('warn', 'a node sent a malformed reply; closing the connection to it', {
        address: this.address,
      })
      this.#connection.close()
      this.#closed(error as Error)
      return
    }
    const [id, status, body] = reply
    const handler = this.#handlers.get(id)
    if (handler === undefined) return
    if (status === replyStatus.more) {
      handler.more?.(body)
      return
    }
    this.#handlers.take(id)
    if (status === replyStatus.ok) handler.done(undefined, body)
    else handler.done(decodeError(body), undefined)
  }

  /** Handles a notification from the node. Unknown kinds, from a later version, are ignored. */
  #handleNotification(status: number, body: unknown): void {
    if (status === replyStatus.leader) this.#options.onLeader?.(Number(body))
    else if (status === replyStatus.members) {
      const { members, version } = decodeMembers(body)
      this.#options.onMembers?.(members, version)
    } else if (status === replyStatus.busy) {
      this.#busyAtMs = this.#options.world.clock.monotonicMs()
      this.#options.onBusy?.(Number(body))
    }
  }

  #closed(cause: Error | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#pingTimer?.cancel()
    const handlers = this.#handlers.takeAll()
    const error = new AlthingError('unavailable', `the connection to ${this.address} was lost`, {
      outcome: 'unknown',
      cause,
    })
    for (const handler of handlers) handler.done(error, undefined)
    this.#options.onClosed?.(this, cause)
  }
}
