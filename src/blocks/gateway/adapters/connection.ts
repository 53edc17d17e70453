import { connect, type Socket, type TcpNetConnectOpts } from 'node:net'
import { type ReplyListener, ReplyParser } from './http-reply-parser.ts'
import { UpstreamSocket } from './upstream-socket.ts'

/** Who has sent a request on a connection. */
export interface ConnectionUser extends ReplyListener {
  connected(): void
  /** The instance takes more again. */
  drained(): void
  /** All that has come is passed on, and the reply goes on. */
  awaiting(): void
  /** After `switched`: the connection is the user's, and these are its first bytes. */
  takeOver(socket: Socket, early: Buffer): void
  /** The connection is gone, or must go, before the reply is whole. */
  broke(error: Error): void
}

export interface ConnectionOwner {
  /** The reply is whole, and the connection can be used again. */
  released(connection: InstanceConnection): void
  closed(connection: InstanceConnection): void
}

const readBytes = 64 * 1024
/** Whatever a socket has read is dealt with before another reads, so one buffer serves all. What is kept is copied. */
const readBuffer = Buffer.allocUnsafeSlow(readBytes)

/** A connection to an instance, for one request after the other. */
export class InstanceConnection {
  readonly socket: Socket
  /** Has served a request before the one under way. */
  isReused = false
  idleUntilMs = 0
  readonly #owner: ConnectionOwner
  readonly #parser: ReplyParser
  #user: ConnectionUser | undefined
  #isTakenOver = false

  /** `canSwitch`: for a request that may turn the connection into one of another protocol. */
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

  /** As the instance says; after a reply. */
  get maxIdleMs(): number {
    return this.#parser.maxIdleMs
  }

  use(user: ConnectionUser, method: string): void {
    this.#user = user
    this.#parser.begin(method, user)
  }

  /** Its user is told nothing more. */
  destroy(): void {
    this.#user = undefined
    this.#parser.stop()
    this.socket.destroy()
  }

  readonly #read = (bytes: Buffer): void => {
    const user = this.#user
    // Nobody asked: whatever it is, the next request must not get it for an answer.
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
    // An instance that has answered without all of the request takes the rest of it for the next one.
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
