import { connect, type Socket, type TcpNetConnectOpts } from 'node:net'
import { type ReplyListener, ReplyParser } from './http-reply-parser.ts'
import { UpstreamSocket } from './upstream-socket.ts'

/** The attempt that has sent a request on a connection, and receives its events. */
export interface ConnectionUser extends ReplyListener {
  connected(): void
  /** The instance is ready for more data. */
  drained(): void
  /** All bytes received so far have been delivered, and more of the reply is expected. */
  awaiting(): void
  /** Follows `switched`. The user now owns the socket, and `early` holds the bytes already read from it. */
  takeOver(socket: Socket, early: Buffer): void
  /** The connection failed before the reply was complete. */
  broke(error: Error): void
}

export interface ConnectionOwner {
  /** The reply is complete, and the connection can be reused. */
  released(connection: InstanceConnection): void
  closed(connection: InstanceConnection): void
}

const readBytes = 64 * 1024
/** All sockets share this buffer, since each read is handled before the next. Bytes that are kept get copied. */
const readBuffer = Buffer.allocUnsafeSlow(readBytes)

/** A keep-alive HTTP/1.1 connection from the gateway to an instance. It carries one request at a time. */
export class InstanceConnection {
  readonly socket: Socket
  /** True if the connection served a request before the current one. */
  isReused = false
  idleUntilMs = 0
  readonly #owner: ConnectionOwner
  readonly #parser: ReplyParser
  #user: ConnectionUser | undefined
  #isTakenOver = false

  /** `canSwitch` is for an upgrade request, which may turn the connection into a tunnel. */
  constructor(
    target: { readonly host: string; readonly port: number },
    maxHeadBytes: number,
    owner: ConnectionOwner,
    canSwitch: boolean,
  ) {
    this.#owner = owner
    this.#parser = new ReplyParser(maxHeadBytes)
    const { host, port } = target
    const callback = (length: number, buffer: Uint8Array): boolean => {
      this.#read((buffer as Buffer).subarray(0, length))
      return true
    }
    const options: TcpNetConnectOpts = { host, port, noDelay: true, onread: { buffer: readBuffer, callback } }
    this.socket = canSwitch
      ? connect({ host, port, noDelay: true })
      : new UpstreamSocket(options).connect(options)
    if (canSwitch) this.socket.on('data', this.#read)
    this.socket
      .on('connect', () => this.#user?.connected())
      .on('drain', () => this.#user?.drained())
      .on('end', () => this.#ended())
      .on('error', (error) => this.#broke(error))
      .on('close', () => {
        this.#broke(hangUp())
        if (!this.#isTakenOver) this.#owner.closed(this)
      })
  }

  /** The instance's keep-alive timeout, as announced in its last reply. */
  get maxIdleMs(): number {
    return this.#parser.maxIdleMs
  }

  use(user: ConnectionUser, method: string): void {
    this.#user = user
    this.#parser.begin(method, user)
  }

  /** Closes the connection without notifying its user. */
  destroy(): void {
    this.#user = undefined
    this.#parser.stop()
    this.socket.destroy()
  }

  /** Parses received bytes. Then the connection becomes a tunnel, waits for more, or goes back to its pool. */
  readonly #read = (bytes: Buffer): void => {
    const user = this.#user
    // Close on unsolicited bytes, or the next request would take them for its reply.
    if (user === undefined) {
      this.socket.destroy()
      return
    }
    let used: number
    try {
      used = this.#parser.read(bytes)
    } catch (error) {
      this.#broke(error as Error)
      this.socket.destroy()
      return
    }
    if (this.#user !== user) return
    if (this.#parser.hasSwitched) this.#handOver(user, bytes.subarray(used))
    else if (!this.#parser.isOver) user.awaiting()
    else this.#release(used === bytes.length)
  }

  #release(isClean: boolean): void {
    this.#user = undefined
    const { writableLength, destroyed } = this.socket
    // If some of the request is still unsent, the instance would mistake it for the next request.
    if (!isClean || !this.#parser.persists || writableLength > 0 || destroyed) {
      this.socket.destroy()
      return
    }
    this.isReused = true
    this.#owner.released(this)
  }

  #handOver(user: ConnectionUser, early: Buffer): void {
    this.#user = undefined
    this.#isTakenOver = true
    this.socket.off('data', this.#read).pause()
    this.#owner.closed(this)
    user.takeOver(this.socket, early)
  }

  /** The instance has closed its side. That completes a reply without a length, and breaks any other. */
  #ended(): void {
    if (this.#isTakenOver) return
    const wasReset = this.socket instanceof UpstreamSocket && this.socket.wasReset
    if (this.#user !== undefined && !wasReset && this.#parser.end()) this.#user = undefined
    this.#broke(hangUp())
    this.socket.destroy()
  }

  #broke(error: Error): void {
    const user = this.#user
    this.#user = undefined
    this.#parser.stop()
    user?.broke(error)
  }
}

function hangUp(): Error {
  return Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' })
}
