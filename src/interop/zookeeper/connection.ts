import type { Socket } from 'node:net'
import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import { placeOf } from '../../core/admission/places.ts'
import { asAlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { Caller, rightsOf } from './caller.ts'
import { Conversation } from './conversation.ts'
import type { EndpointParts } from './endpoint-parts.ts'
import { Inbox } from './inbox.ts'
import { JuteReader } from './jute.ts'
import { Outbox } from './outbox.ts'
import { connectReply, type ConnectRequest, connectRequest } from './records.ts'
import type { Session } from './session.ts'
import { passwordBytes } from './sessions.ts'

const maxConnectBytes = 1_024
const maxHandshakeMs = 10_000
/** How long the client gets to read our last bytes and close its side. */
const maxFarewellMs = 2_000

/** One ZooKeeper client's socket. It carries a four-letter command, or a handshake and then a {@link Conversation}. */
export class Connection {
  readonly origin: CallerOrigin
  readonly inbox: Inbox
  readonly outbox: Outbox
  readonly establishedWallMs: number
  conversation: Conversation | undefined
  readonly #parts: EndpointParts
  readonly #socket: Socket
  #state: 'new' | 'handshaking' | 'open' | 'over' = 'new'
  /** When the socket is cut, unless its state is `open`. */
  #deadlineMs: number

  constructor(parts: EndpointParts, socket: Socket, origin: CallerOrigin) {
    const { world } = parts.endpointHost
    this.#parts = parts
    this.#socket = socket
    this.origin = origin
    this.inbox = new Inbox(socket, placeOf(world.clock, 'zookeeper-api'))
    this.outbox = new Outbox(socket, world)
    this.establishedWallMs = world.clock.wallMs()
    this.#deadlineMs = world.clock.monotonicMs() + maxHandshakeMs
    socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    socket.on('close', () => this.#stop())
  }

  /** Cuts the socket after its deadline, if its session has lapsed, or if the node has lost or regained its quorum. */
  check(nowMs: number): void {
    const session = this.#state === 'open' ? this.conversation?.session : undefined
    if (session === undefined) {
      if (nowMs > this.#deadlineMs) this.cut()
    } else if (session.hasLapsed(nowMs) || session.isReadOnly !== this.#parts.isReadOnly) this.cut()
  }

  /** Closes the connection after sending the rest of the outbox. */
  end(): void {
    if (this.#state === 'over') return
    this.#stop()
    this.#deadlineMs = this.#parts.endpointHost.world.clock.monotonicMs() + maxFarewellMs
    this.outbox.end()
    this.#socket.resume()
  }

  cut(): void {
    this.#stop()
    this.#socket.destroy()
  }

  fail(error: unknown): void {
    const { code, message } = asAlthingError(error)
    const fields = { remoteAddress: this.origin.remoteAddress, reason: message }
    const level = code === 'internal' ? 'error' : 'debug'
    const text = 'closed the connection of a ZooKeeper client after an error; the client can reconnect'
    this.#parts.endpointHost.world.logger.log(level, text, fields)
    // After an internal error, the last frame may be half written.
    if (code === 'internal') this.cut()
    else this.end()
  }

  #stop(): void {
    if (this.#state === 'open') this.conversation?.close()
    this.#state = 'over'
    this.inbox.clear()
  }

  #receive(chunk: Buffer): void {
    if (this.#state === 'over') return
    this.inbox.push(chunk)
    if (this.#state === 'open') this.conversation?.proceed()
    else if (this.#state === 'new') this.#handshake().catch((error: unknown) => this.fail(error))
  }

  async #handshake(): Promise<void> {
    const { frames } = this.inbox
    const firstInt = frames.peek()
    if (firstInt === undefined) return
    // Four letters, read as a frame's length, are far above the size of any handshake.
    const isWord = firstInt > maxConnectBytes
    const frame = isWord ? undefined : frames.next(maxConnectBytes)
    if (!isWord && frame === undefined) return
    this.#state = 'handshaking'
    const { endpointHost } = this.#parts
    // No credentials have come yet, but a client certificate may identify the caller.
    const principal = await endpointHost.signIn({}, this.origin)
    const rights = rightsOf(endpointHost, principal)
    if (frame === undefined) {
      const word = Buffer.alloc(4)
      word.writeInt32BE(firstInt)
      const answer = this.#parts.answerWord(word.toString('latin1'), rights?.has('admin') === true)
      if (answer !== undefined && this.#socket.writable) this.#socket.write(answer)
      this.end()
      return
    }
    const request = connectRequest.read(new JuteReader(frame))
    const session = await this.#sessionFor(request, rights === undefined)
    this.#replyToHandshake(request, session)
    if (session === undefined) this.end()
    else if (this.#state !== 'handshaking') this.#parts.sessions.release(session)
    else {
      this.#state = 'open'
      const caller = new Caller(endpointHost, this.origin, principal, session)
      this.conversation = new Conversation(this.#parts, this, session, caller)
      this.conversation.proceed()
    }
  }

  /** Begins or resumes a session, or opens a read-only one without a quorum. Returns `undefined` if it has expired. */
  async #sessionFor(request: ConnectRequest, isUnauthenticated: boolean): Promise<Session | undefined> {
    const { sessions, anonymousSessions, isReadOnly, endpointHost } = this.#parts
    if (isReadOnly) {
      endpointHost.node.assertServing()
      if (request.readOnly === true) return sessions.readOnly(request)
      throw refusal('unavailable', 'this node has no quorum')
    }
    if (request.sessionId === 0n) {
      // `take` returns how long to wait for a token.
      if (isUnauthenticated && anonymousSessions.take(endpointHost.world.clock.monotonicMs()) > 0)
        throw refusal('overloaded', 'too many unauthenticated ZooKeeper sessions are being opened')
      return await sessions.begin(request.timeoutMs)
    }
    try {
      return await sessions.resume(request, () => this.#state === 'handshaking')
    } catch (error) {
      if (isAlthingError(error, 'lease-not-found')) return undefined
      throw error
    }
  }

  /** Sends the handshake's reply. A timeout of 0 tells the client that its session has expired. */
  #replyToHandshake(request: ConnectRequest, session: Session | undefined): void {
    this.outbox
      .beginAnswer()
      .put(connectReply, {
        protocolVersion: 0,
        timeoutMs: session?.timeoutMs ?? 0,
        sessionId: session?.id ?? 0n,
        password: session?.password ?? new Uint8Array(passwordBytes),
        readOnly: request.readOnly === undefined ? undefined : session?.isReadOnly === true,
      })
      .endFrame()
  }
}
