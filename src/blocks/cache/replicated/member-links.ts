import { errorText } from '../../../core/base/error-text.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import {
  type Connection,
  type Listener,
  maxFrameBytes,
  type PeerKey,
  type World,
} from '../../../core/contracts/world.ts'
import { unreachableAdvice } from '../../../core/peers/peer-address.ts'

export interface MemberLinksOptions {
  readonly world: Pick<World, 'network' | 'logger' | 'clock'>
  /** The pre-shared TLS keys. The first is used to dial, and all are accepted. */
  readonly peerKeys: readonly PeerKey[]
  received(frame: Uint8Array, from: Connection): void
  /** Called only for connections that this member has dialled. */
  connected(connection: Connection): void
  closed(connection: Connection): void
}

interface Link {
  readonly abort: AbortController
  connection?: Connection
  silentChecks: number
  receivedBytes?: number | undefined
}

export const addressOptions = "'listen' or 'advertise' in openReplicatedCache()"

/** A slow member gets no more frames once this much is queued for it. A later sync repairs what it misses. */
const maxQueuedBytes = 8 * 1024 * 1024
const maxConnectMs = 2_000
const maxSilentChecks = 5
/** Membership usually notices a dead member sooner, and that needs no warning. */
const reportAfterMs = 15_000

/** A replicated cache's connections. Each member dials every other, and answers on the connection that asked. */
export class MemberLinks {
  readonly #options: MemberLinksOptions
  readonly #links = new Map<string, Link>()
  readonly #accepted = new Set<Connection>()
  /** When to warn about each address that cannot be reached. */
  readonly #reportAtMs = new Map<string, number>()
  #listener: Listener | undefined
  #turn = 0

  constructor(options: MemberLinksOptions) {
    this.#options = options
  }

  /** Resolves with the bound address. Rejects with `unavailable` if it is in use. */
  async listen(address: string): Promise<string> {
    const { network } = this.#options.world
    const peerKeys = new Map(this.#options.peerKeys.map((key) => [key.id, key]))
    this.#listener = await network.listen(address, (connection) => this.#accept(connection), { peerKeys })
    return this.#listener.address
  }

  /** One connection for each member that this one has reached. */
  get dialled(): Connection[] {
    return [...this.#links.values()].flatMap(({ connection }) => connection ?? [])
  }

  /** The incoming connections, including those of members that gossip has not announced yet. */
  get accepted(): Connection[] {
    return [...this.#accepted]
  }

  /** Dials new addresses, over TLS if they map to true, and drops unlisted ones. Resolves when the dials end. */
  async keep(peers: ReadonlyMap<string, boolean>): Promise<void> {
    for (const [address, link] of this.#links) if (!peers.has(address)) this.#drop(address, link)
    for (const address of this.#reportAtMs.keys()) if (!peers.has(address)) this.#reportAtMs.delete(address)
    const missing = [...peers].filter(([address]) => !this.#links.has(address))
    await Promise.all(missing.map(([address, hasTls]) => this.#dial(address, hasTls)))
  }

  broadcast(frame: Uint8Array): number {
    let count = 0
    for (const { connection } of this.#links.values()) if (post(connection, frame)) count += 1
    return count
  }

  /** Sends to one member after another, in turn. */
  sendToNext(frame: () => Uint8Array): void {
    const { dialled } = this
    if (dialled.length > 0) post(dialled[this.#turn++ % dialled.length], frame())
  }

  /** Pings quiet connections, and drops those that stay silent. */
  check(ping: () => Uint8Array): void {
    for (const [address, link] of this.#links) {
      const { connection } = link
      if (connection === undefined) continue
      if (connection.receivedBytes !== link.receivedBytes) link.silentChecks = 0
      link.receivedBytes = connection.receivedBytes
      if (++link.silentChecks > maxSilentChecks) this.#drop(address, link)
      else if (link.silentChecks > 1) post(connection, ping())
    }
  }

  async close(): Promise<void> {
    await this.keep(new Map())
    for (const connection of this.#accepted) connection.close()
    await this.#listener?.close()
  }

  #accept(connection: Connection): void {
    this.#accepted.add(connection)
    connection.handle({
      frame: (frame) => this.#options.received(frame, connection),
      closed: () => {
        this.#accepted.delete(connection)
        this.#options.closed(connection)
      },
    })
  }

  async #dial(address: string, hasTls: boolean): Promise<void> {
    const link: Link = { abort: new AbortController(), silentChecks: 0 }
    const { signal } = link.abort
    this.#links.set(address, link)
    try {
      const connection = await this.#connect(address, hasTls, signal)
      if (signal.aborted) return connection.close()
      connection.handle({
        frame: (frame) => {
          link.silentChecks = 0
          this.#options.received(frame, connection)
        },
        closed: () => {
          this.#forget(address, link)
          this.#options.closed(connection)
        },
      })
      link.connection = connection
      this.#reportAtMs.delete(address)
      this.#options.connected(connection)
    } catch (error) {
      if (!signal.aborted) this.#report(address, error)
      this.#forget(address, link)
    }
  }

  async #connect(address: string, hasTls: boolean, signal: AbortSignal): Promise<Connection> {
    const { world, peerKeys } = this.#options
    const options = { timeoutMs: maxConnectMs, signal, peerKey: hasTls ? peerKeys[0] : undefined }
    try {
      return await world.network.connect(address, { ...options, as: 'node' })
    } catch (error) {
      // This process has no credentials of a node, so it connects as a client.
      if (isAlthingError(error, 'invalid-argument')) return await world.network.connect(address, options)
      throw error
    }
  }

  /** Logs a failed dial. It warns once, when the address has been unreachable for `reportAfterMs`. */
  #report(address: string, error: unknown): void {
    const { clock, logger } = this.#options.world
    const nowMs = clock.monotonicMs()
    const atMs = this.#reportAtMs.get(address) ?? nowMs + reportAfterMs
    const isDue = nowMs >= atMs
    this.#reportAtMs.set(address, isDue ? Infinity : atMs)
    logger.log(isDue ? 'warn' : 'debug', 'cannot reach a member of a replicated cache', {
      address,
      error: errorText(error),
      advice: unreachableAdvice(address, addressOptions),
    })
  }

  #drop(address: string, link: Link): void {
    link.abort.abort()
    link.connection?.close()
    this.#forget(address, link)
  }

  /** The address is dialled again the next time that {@link keep} lists it. */
  #forget(address: string, link: Link): void {
    if (this.#links.get(address) === link) this.#links.delete(address)
  }
}

/** Sends unless the connection is congested. */
export function post(connection: Connection | undefined, frame: Uint8Array): boolean {
  if (connection === undefined || connection.queuedBytes > maxQueuedBytes || frame.byteLength > maxFrameBytes)
    return false
  connection.send(frame)
  return true
}
