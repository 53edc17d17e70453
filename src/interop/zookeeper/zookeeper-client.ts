// A minimal ZooKeeper client: one session on one connection. Calls are pipelined, and those of one turn of the event
// loop leave in one write. It does not reconnect. When the connection ends, `lost` fires and all calls reject with
// `unavailable`.
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectTls, type ConnectionOptions } from 'node:tls'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { FrameSplitter, type Jute, JuteReader, type JuteValue, JuteWriter, malformed } from './jute.ts'
import {
  connectReply,
  connectRequest,
  errorNumbers,
  type OperationName,
  operations,
  replyHeader,
  type ReplyOf,
  requestHeader,
  type RequestOf,
  specialXids,
  watcherEvent,
} from './records.ts'

export type WatcherEvent = JuteValue<typeof watcherEvent>

export interface ZooKeeperClientOptions {
  readonly world: Pick<World, 'timers'>
  /** `host:port`. */
  readonly address: string
  /** The timeout to request; the server may grant another. A server silent for that long is lost. Default 30,000. */
  readonly sessionTimeoutMs?: number
  /** `user:password`, for the scheme `digest`. */
  readonly digest?: string | undefined
  readonly tls?: Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'servername'> | undefined
  /** Called for each event of a watch, in the order of the connection. */
  readonly watched?: (event: WatcherEvent) => void
}

/** `error` is one of `errorNumbers`; there is a `body` if it is `ok`. */
export interface Answer<Body> {
  readonly zxid: number
  readonly error: number
  readonly body: Body | undefined
}

interface Call {
  readonly xid: number
  readonly reply: Jute<unknown>
  readonly resolve: (answer: Answer<never>) => void
  readonly reject: (error: unknown) => void
}

const connectWithinMs = 10_000
const closeWithinMs = 1_000
/** A list of children can be far longer than the 1 MiB that a server accepts. This holds millions of names. */
const maxReplyBytes = 256 * 1024 * 1024
const maxCalls = 10_000
const maxXid = 2 ** 31 - 1

export class ZooKeeperClient {
  readonly #options: ZooKeeperClientOptions
  readonly #socket: Socket
  readonly #frames = new FrameSplitter()
  readonly #output = new JuteWriter()
  /** The calls in flight, in the order in which their replies come. */
  readonly #calls: Call[] = []
  readonly #lost = new AbortController()
  #opening: PromiseWithResolvers<void> | undefined = Promise.withResolvers()
  #sessionId = 0n
  #xid = 0
  #timer: Timer
  /** How many thirds of the session's timeout have passed since the last byte arrived. */
  #silences = 0

  private constructor(options: ZooKeeperClientOptions) {
    const { world, address, tls, sessionTimeoutMs: timeoutMs = 30_000 } = options
    const colon = address.lastIndexOf(':')
    const host = address.slice(0, colon).replace(/^\[|\]$/g, '')
    const place = { host, port: Number(address.slice(colon + 1)) }
    const servername = tls?.servername ?? (isIP(host) === 0 ? host : undefined)
    this.#options = options
    this.#socket = tls === undefined ? connect(place) : connectTls({ ...place, ...tls, servername })
    this.#socket.setNoDelay(true)
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    this.#socket.on('error', (error) => this.#lose(error.message, error))
    this.#socket.on('close', () => this.#lose('it closed the connection'))
    this.#timer = world.timers.after(connectWithinMs, () => this.#lose('it did not answer'))
    const newSession = { protocolVersion: 0, lastZxidSeen: 0, sessionId: 0n, password: new Uint8Array(16) }
    this.#frame()
      .put(connectRequest, { ...newSession, timeoutMs, readOnly: false })
      .endFrame()
  }

  /** Rejects with `unavailable`, and with `unauthenticated` when the server refuses the digest. */
  static async open(options: ZooKeeperClientOptions): Promise<ZooKeeperClient> {
    const client = new ZooKeeperClient(options)
    await client.#opening?.promise
    if (options.digest === undefined) return client
    const auth = Buffer.from(options.digest)
    const { error } = await client.call('auth', { type: 0, scheme: 'digest', auth })
    if (error === errorNumbers.ok) return client
    await client.close()
    throw refusal('unauthenticated', `ZooKeeper at ${options.address} refused the user and password`)
  }

  get sessionId(): bigint {
    return this.#sessionId
  }

  /** Fires when the connection has ended, with the error that calls get from then on. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** ZooKeeper's own errors are answers. Rejects with `unavailable`, and with `overloaded` beyond 10,000 calls at once. */
  call<Name extends OperationName>(name: Name, body: RequestOf<Name>): Promise<Answer<ReplyOf<Name>>> {
    return new Promise((resolve, reject) => {
      this.lost.throwIfAborted()
      if (this.#calls.length >= maxCalls)
        throw refusal('overloaded', `${maxCalls} calls are already waiting for ZooKeeper`)
      const { opcode, request, reply } = operations[name]
      this.#xid = (this.#xid % maxXid) + 1
      const xid = name === 'auth' || name === 'ping' ? specialXids[name as 'auth' | 'ping'] : this.#xid
      this.#frame()
        .put(requestHeader, { xid, opcode })
        .put(request as Jute<unknown>, body)
        .endFrame()
      this.#calls.push({ xid, reply, resolve, reject })
    })
  }

  /** Ends the session, and its ephemeral nodes with it. Idempotent. */
  async close(): Promise<void> {
    await settledWithin(this.#options.world, this.call('closeSession', {}), closeWithinMs)
    this.#lose('this side closed the connection')
  }

  #frame(): JuteWriter {
    if (this.#output.length === 0) process.nextTick(() => this.#socket.write(this.#output.finish()))
    return this.#output.beginFrame()
  }

  #receive(chunk: Buffer): void {
    this.#silences = 0
    this.#frames.push(chunk)
    try {
      while (!this.lost.aborted) {
        const frame = this.#frames.next(maxReplyBytes)
        if (frame === undefined) return
        if (this.#opening === undefined) this.#answered(new JuteReader(frame))
        else this.#opened(new JuteReader(frame))
      }
    } catch (error) {
      this.#lose((error as Error).message, error)
    }
  }

  #opened(reader: JuteReader): void {
    const { sessionId, timeoutMs } = connectReply.read(reader)
    if (timeoutMs <= 0) throw malformed('from the server rejected the request for a session')
    this.#sessionId = sessionId
    this.#timer.cancel()
    this.#keepAlive(timeoutMs / 3)
    this.#opening?.resolve()
    this.#opening = undefined
  }

  #answered(reader: JuteReader): void {
    const { xid, zxid, error } = replyHeader.read(reader)
    if (xid === specialXids.event) return this.#options.watched?.(watcherEvent.read(reader))
    // The answers to `auth` and `ping` may overtake others.
    const at = xid < 0 ? this.#calls.findIndex((each) => each.xid === xid) : 0
    const call = this.#calls[at]
    if (call?.xid !== xid)
      throw malformed(`is out of order: it replies to request ${xid}, which is not the oldest pending one`)
    const body = error === errorNumbers.ok ? (call.reply.read(reader) as never) : undefined
    if (at === 0) this.#calls.shift()
    else this.#calls.splice(at, 1)
    call.resolve({ zxid, error, body })
  }

  #keepAlive(everyMs: number): void {
    this.#timer = this.#options.world.timers.after(everyMs, () => {
      this.#silences += 1
      if (this.#silences > 3) return this.#lose('it has stopped answering')
      // If the ping fails, `lost` fires.
      this.call('ping', {}).catch(() => {})
      this.#keepAlive(everyMs)
    })
  }

  #lose(why: string, cause?: unknown): void {
    if (this.lost.aborted) return
    const message = `no connection to ZooKeeper at ${this.#options.address}: ${why}`
    const error = new AlthingError('unavailable', message, { outcome: 'unknown', cause })
    this.#timer.cancel()
    this.#socket.destroy()
    this.#lost.abort(error)
    this.#opening?.reject(error)
    for (const call of this.#calls.splice(0)) call.reject(error)
  }
}
