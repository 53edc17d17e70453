import type { Connection, Listener, World } from '../../../core/contracts/world.ts'
import { maxFrameBytes } from '../../../core/contracts/world.ts'

export interface MemberLinksOptions {
  readonly world: Pick<World, 'network' | 'logger'>
  /** `host:port` */
  readonly listen: string
  /** A frame came from another member; `answer` sends one back to it. */
  received(frame: Uint8Array, answer: (frame: Uint8Array) => void): void
  /** A connection with another member stands. */
  connected(send: (frame: Uint8Array) => void): void
}

interface Link {
  readonly abort: AbortController
  connection: Connection | undefined
  /** Something was asked since the last sign of life. */
  isAwaited: boolean
}

/** Bytes that wait for a slow member, past which it gets no more: what it misses, it gets in a comparison later. */
const queuedBytesMax = 8 * 1024 * 1024
const connectMsMax = 2_000

/** The connections to the other members: each dials each, and answers where it was asked. */
export class MemberLinks {
  readonly #options: MemberLinksOptions
  readonly #links = new Map<string, Link>()
  readonly #accepted = new Set<Connection>()
  #listener: Listener | undefined

  constructor(options: MemberLinksOptions) {
    this.#options = options
  }

  /** Resolves to the address as bound. Rejects with `unavailable` when it is taken. */
  async listen(): Promise<string> {
    const { world, listen } = this.#options
    this.#listener = await world.network.listen(listen, (connection) => this.#accept(connection))
    return this.#listener.address
  }

  /** Of members that are connected. */
  get count(): number {
    return [...this.#links.values()].filter(({ connection }) => connection !== undefined).length
  }

  /** Dials those to which there is no connection, and gives up those that are not named. Resolves once each has been reached, or not. */
  async keep(addresses: ReadonlySet<string>): Promise<void> {
    for (const [address, link] of this.#links) if (!addresses.has(address)) this.#drop(address, link)
    const missing = [...addresses].filter((address) => !this.#links.has(address))
    await Promise.all(missing.map((address) => this.#dial(address)))
  }

  broadcast(frame: Uint8Array): number {
    let count = 0
    for (const { connection } of this.#links.values()) if (post(connection, frame)) count += 1
    return count
  }

  /** Sends to one member after another, in turn. One that has not answered since its last turn is dialled anew. */
  sendToNext(frame: () => Uint8Array): void {
    const [next] = this.#links
    if (next === undefined) return
    const [address, link] = next
    this.#links.delete(address)
    if (link.isAwaited) {
      this.#drop(address, link)
      void this.#dial(address)
      return
    }
    this.#links.set(address, link)
    if (post(link.connection, frame())) link.isAwaited = true
  }

  async close(): Promise<void> {
    await this.keep(new Set())
    for (const connection of this.#accepted) connection.close()
    await this.#listener?.close()
  }

  #accept(connection: Connection): void {
    this.#accepted.add(connection)
    connection.handle({
      frame: (frame) => this.#options.received(frame, (answer) => void post(connection, answer)),
      closed: () => void this.#accepted.delete(connection),
    })
  }

  async #dial(address: string): Promise<void> {
    const link: Link = { abort: new AbortController(), connection: undefined, isAwaited: false }
    this.#links.set(address, link)
    try {
      const connection = await this.#options.world.network.connect(address, {
        delivery: 'datagram',
        as: 'node',
        timeoutMs: connectMsMax,
        signal: link.abort.signal,
      })
      if (link.abort.signal.aborted) {
        connection.close()
        return
      }
      const send = (frame: Uint8Array): void => void post(connection, frame)
      connection.handle({
        frame: (frame) => {
          link.isAwaited = false
          this.#options.received(frame, send)
        },
        closed: () => this.#forget(address, link),
      })
      link.connection = connection
      this.#options.connected(send)
    } catch (error) {
      this.#options.world.logger.log('debug', 'a member of a cache is not reached', { address, error })
      this.#forget(address, link)
    }
  }

  #drop(address: string, link: Link): void {
    link.abort.abort()
    link.connection?.close()
    this.#forget(address, link)
  }

  /** It is dialled again when {@link keep} names it the next time. */
  #forget(address: string, link: Link): void {
    if (this.#links.get(address) === link) this.#links.delete(address)
  }
}

function post(connection: Connection | undefined, frame: Uint8Array): boolean {
  if (connection === undefined || connection.queuedBytes > queuedBytesMax || frame.byteLength > maxFrameBytes)
    return false
  connection.send(frame)
  return true
}
