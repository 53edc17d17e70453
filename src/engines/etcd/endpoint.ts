import type { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { errorOf } from './etcd-errors.ts'
import {
  connecting,
  type GrpcClient,
  type GrpcCredentials,
  type GrpcFailure,
  type GrpcLibrary,
  type GrpcMetadata,
  type GrpcStream,
  ready,
  transientFailure,
} from './grpc-library.ts'
import type { Method } from './messages.ts'

/** The gRPC metadata of a call. */
export interface CallHeaders {
  readonly token?: string | undefined
  /** If true, a member without a leader refuses at once, instead of waiting for one. */
  readonly needsLeader: boolean
}

export interface StreamHandler<Response> {
  message(response: Response): void
  /** Called once, last. Without an error, the server has ended the stream normally. */
  ended(error?: AlthingError): void
}

export interface OpenStream<Request> {
  write(request: Request): void
  /** Half-closes the stream: nothing more will be written. */
  finish(): void
  /** Cancels the stream. The handler is not called again. */
  cancel(): void
}

export interface ChannelSecurity {
  readonly credentials: GrpcCredentials
  readonly options: object
  /** Changes when the certificates are rotated. */
  readonly pems?: string
}

/** The kernel takes two minutes to give up an unanswered connection attempt, so another starts after this long. */
const redialMs = 1_500
/** One earlier attempt goes on for this long, in case DNS or the handshake is just slow. */
const maxSlowDialMs = 20_000

const cancelled: GrpcFailure = { code: 1, details: 'Cancelled on client' }

const channelOptions = {
  // A connection that was given up must not come back from a pool that all channels of the process share.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 50,
  'grpc.min_reconnect_backoff_ms': 50,
  'grpc.max_reconnect_backoff_ms': 1_000,
  'grpc.max_receive_message_length': 64 * 1024 * 1024,
  // The server limits the size of requests.
  'grpc.max_send_message_length': -1,
  'grpc.enable_http_proxy': 0,
} as const

/** One etcd member: its address, and a gRPC connection that is reopened whenever it breaks. */
export class Endpoint {
  readonly address: string
  /** Other members are preferred until this monotonic time. */
  avoidedUntilMs = 0
  /** When the member last sent anything, on any connection. */
  lastHeardMs = 0
  /** When the oldest request without an answer since then was sent on this connection. */
  unansweredSinceMs: number | undefined
  /** Increases when the connection is replaced. Streams of an earlier generation are dead. */
  generation = 1
  /** The last connection error, as the system or TLS worded it. */
  trouble: string | undefined
  readonly #world: World
  readonly #grpc: GrpcLibrary
  readonly #readSecurity: () => ChannelSecurity
  #security: ChannelSecurity
  readonly #listeners = new Set<() => void>()
  #client: GrpcClient
  #dialledMs: number | undefined
  #slowDial: { readonly client: GrpcClient; readonly sinceMs: number } | undefined
  #isWatchingState = false
  #isClosed = false

  constructor(world: World, grpc: GrpcLibrary, address: string, readSecurity: () => ChannelSecurity) {
    this.#world = world
    this.#grpc = grpc
    this.address = address
    this.#readSecurity = readSecurity
    this.#security = readSecurity()
    this.#client = this.#connect()
  }

  get isReady(): boolean {
    return !this.#isClosed && this.#client.getChannel().getConnectivityState(false) === ready
  }

  /** Connects if needed, and calls `listener` whenever the connection is ready. Returns a function that stops this. */
  onReady(listener: () => void): () => void {
    this.dial()
    this.#listeners.add(listener)
    this.#watchState()
    return () => this.#listeners.delete(listener)
  }

  /** Connects in the background. Each new channel resolves the member's name again. */
  dial(): void {
    if (this.#isClosed || this.isReady) return
    const nowMs = this.#world.clock.monotonicMs()
    if (this.#dialledMs !== undefined && nowMs - this.#dialledMs < redialMs) return
    this.#rotate()
    if (this.#dialledMs !== undefined) {
      this.#keepAsSlow(this.#client, nowMs)
      this.reconnect()
    }
    this.#dialledMs = nowMs
    this.#client.getChannel().getConnectivityState(true)
  }

  /** Replaces a silent connection, which may be dead. Calls in flight are left to end by themselves. */
  reconnect(): void {
    if (!this.#isClosed) this.#use(this.#connect())
  }

  close(): void {
    this.#isClosed = true
    this.#listeners.clear()
    this.#slowDial?.client.close()
    this.#client.close()
  }

  unary<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    headers: CallHeaders,
    done: (error: AlthingError | undefined, response?: Response) => void,
  ): () => void {
    let isCancelled = false
    const call = this.#client.makeUnaryRequest(
      method.path,
      method.encode,
      method.decode,
      request,
      this.#metadata(headers),
      (failure, response) => {
        if (isCancelled) done(errorOf(cancelled, this.address))
        else if (failure === null) {
          this.#heard()
          done(undefined, response as Response)
        } else done(this.#errorOf(failure))
      },
    )
    return () => {
      isCancelled = true
      this.#cancelSoon(call)
    }
  }

  stream<Request, Response>(
    method: Method<Request, Response>,
    headers: CallHeaders,
    handler: StreamHandler<Response>,
  ): OpenStream<Request> {
    const call: GrpcStream<Request, Response> = this.#client.makeBidiStreamRequest(
      method.path,
      method.encode,
      method.decode,
      this.#metadata(headers),
    )
    let isOver = false
    const end = (error?: AlthingError): void => {
      if (isOver) return
      isOver = true
      handler.ended(error)
    }
    call.on('data', (response) => {
      this.#heard()
      if (!isOver) handler.message(response)
    })
    call.on('error', (failure) => end(this.#errorOf(failure)))
    call.on('end', () => end())
    return {
      write: (request) => {
        if (!isOver) call.write(request)
      },
      finish: () => {
        if (!isOver) call.end()
      },
      cancel: () => {
        isOver = true
        this.#cancelSoon(call)
      },
    }
  }

  /**
   * Cancels on the next turn, since we may be inside Node's callback for another stream that the server has reset. A
   * cancellation flushes the connection, and Node.js 20 would then fill its memory with empty frames.
   */
  #cancelSoon(call: { cancel(): void }): void {
    this.#world.timers.immediate(() => call.cancel())
  }

  #errorOf(failure: GrpcFailure): AlthingError {
    const error = errorOf(failure, this.address)
    // A refusal is an answer too, unlike a broken connection or our own cancellation.
    if (error.outcome === 'none') this.#heard()
    return error
  }

  #heard(): void {
    this.lastHeardMs = this.#world.clock.monotonicMs()
    this.unansweredSinceMs = undefined
  }

  #metadata({ token, needsLeader }: CallHeaders): GrpcMetadata {
    const metadata = new this.#grpc.Metadata()
    if (token !== undefined) metadata.set('token', token)
    if (needsLeader) metadata.set('hasleader', 'true')
    return metadata
  }

  #connect(): GrpcClient {
    const { credentials, options } = this.#security
    return new this.#grpc.Client(this.address, credentials, { ...channelOptions, ...options })
  }

  #use(client: GrpcClient): void {
    this.generation++
    if (this.#client !== this.#slowDial?.client) this.#client.close()
    this.#client = client
    this.#dialledMs = this.unansweredSinceMs = undefined
    this.#isWatchingState = false
    this.#watchState()
  }

  #keepAsSlow(client: GrpcClient, nowMs: number): void {
    if (this.#slowDial !== undefined && nowMs - this.#slowDial.sinceMs < maxSlowDialMs) return
    const channel = client.getChannel()
    if (channel.getConnectivityState(false) !== connecting) return
    this.#slowDial?.client.close()
    this.#slowDial = { client, sinceMs: nowMs }
    channel.watchConnectivityState(connecting, Number.POSITIVE_INFINITY, () => {
      if (this.#isClosed || this.#slowDial?.client !== client) return
      this.#slowDial = undefined
      if (channel.getConnectivityState(false) === ready && !this.isReady) this.#use(client)
      else client.close()
    })
  }

  /** Reconnects if the certificates have changed, since a channel keeps its own for life. */
  #rotate(): void {
    const { pems } = this.#security
    try {
      this.#security = this.#readSecurity()
    } catch {
      // The key and the certificate are replaced one after the other, so they may not match for a moment.
    }
    if (this.#security.pems !== pems) this.reconnect()
  }

  /** Watches the channel's state, once for all listeners. */
  #watchState(): void {
    if (this.#isWatchingState || this.#isClosed || this.#listeners.size === 0) return
    const client = this.#client
    const channel = client.getChannel()
    const state = channel.getConnectivityState(true)
    if (state === ready) {
      for (const listener of [...this.#listeners]) listener()
      if (this.#listeners.size === 0) return
    }
    if (state === transientFailure) this.#learnTrouble(client)
    this.#isWatchingState = true
    channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => {
      if (client !== this.#client) return
      this.#isWatchingState = false
      this.#watchState()
    })
  }

  /** Learns why the channel is down, which it tells only to failing calls. This dummy call is never sent. */
  #learnTrouble(client: GrpcClient): void {
    const nothing = (): Buffer => Buffer.alloc(0)
    client.makeUnaryRequest('/', nothing, nothing, null, new this.#grpc.Metadata(), (failure) => {
      this.trouble =
        /Last error: (?:Error: )?(.*?)\.? Resolution note/s.exec(failure?.details ?? '')?.[1] ?? this.trouble
    })
  }
}
