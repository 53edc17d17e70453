// The protocol by which workers fetch chunks of map-reduce data from each other. A request is the text `FILE/INDEX`.
// The reply is the encrypted chunk, or a single byte if there is none.
import { bytesFromText } from '../../../core/base/bytes.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import type { Connection, Network, PeerKey, Timer, Timers } from '../../../core/contracts/world.ts'

export const addressOption = '`address` in work() or mapReduce()'

const checkMs = 1_000
/** After this many checks without a received byte, a request is also sent on a new connection (`hedge`), or fails. */
const silentChecks = { hedge: 2, max: 15 }
const maxIdle = 64
const maxRequestBytes = 64
const maxQueuedBytes = 1024 * 1024

/** Answers one request at a time. Disconnects a caller that does not wait for its answer. */
export function serveChunks(
  connection: Connection,
  read: (name: string) => Promise<Uint8Array | undefined>,
): void {
  let isBusy = false
  connection.handle({
    frame: (frame) => {
      if (isBusy || frame.length > maxRequestBytes || connection.queuedBytes > maxQueuedBytes)
        return connection.close()
      isBusy = true
      void read(Buffer.from(frame).toString()).then((chunk) => {
        isBusy = false
        connection.send(chunk ?? Uint8Array.of(0))
      })
    },
    closed: () => {},
  })
}

/** A pooled connection. `waiting` is set while a request is in flight, and receives its reply. */
interface Link {
  readonly address: string
  readonly connection: Connection
  waiting?: (reply: Uint8Array | undefined) => void
}

/** Fetches chunks from other processes, over pooled connections. */
export class ChunkClient {
  readonly #network: Network
  readonly #timers: Timers
  readonly #links = new Set<Link>()
  readonly #closing = sharedAbortController()

  constructor(network: Network, timers: Timers) {
    this.#network = network
    this.#timers = timers
  }

  /** Requests a chunk. Resolves to `undefined` if no answer arrives. */
  async ask(address: string, name: string, peerKey?: PeerKey): Promise<Uint8Array | undefined> {
    const link = this.#idleTo(address)[0] ?? (await this.#dial(address, peerKey))
    if (link === undefined) return undefined
    const silent = Promise.withResolvers<undefined>()
    const first = this.#askOver(link, name, () => silent.resolve(undefined))
    const reply = await Promise.race([first, silent.promise])
    if (reply !== undefined || this.#isClosed) return reply
    // A firewall may have dropped all these connections. The first request stays open in case the worker is only busy.
    for (const idle of this.#idleTo(address)) this.#drop(idle)
    const second = this.#dial(address, peerKey).then((fresh) => fresh && this.#askOver(fresh, name))
    return (await Promise.race([first, second])) ?? (await first) ?? (await second)
  }

  close(): void {
    this.#closing.abort()
    for (const { connection } of this.#links) connection.close()
  }

  get #isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  #idleTo(address: string): Link[] {
    return [...this.#links].filter((link) => link.address === address && link.waiting === undefined)
  }

  #drop(link: Link): void {
    this.#links.delete(link)
    link.connection.close()
  }

  async #dial(address: string, peerKey: PeerKey | undefined): Promise<Link | undefined> {
    const { signal } = this.#closing
    const connection = await this.#network.connect(address, { peerKey, signal }).catch(() => undefined)
    if (connection === undefined) return undefined
    // The link starts as busy, so that no other request takes it.
    const link: Link = { address, connection, waiting: () => {} }
    this.#links.add(link)
    connection.handle({
      frame: (frame) => link.waiting?.(frame),
      closed: () => {
        this.#links.delete(link)
        link.waiting?.(undefined)
      },
    })
    return link
  }

  async #askOver(link: Link, name: string, onSilent?: () => void): Promise<Uint8Array | undefined> {
    const { connection } = link
    const answered = Promise.withResolvers<Uint8Array | undefined>()
    link.waiting = (reply) => answered.resolve(reply)
    let timer: Timer | undefined
    const check = (count: number): void => {
      if (count === silentChecks.max) return answered.resolve(undefined)
      if (count === silentChecks.hedge) onSilent?.()
      const before = connection.receivedBytes
      timer = this.#timers.after(checkMs, () => check(connection.receivedBytes === before ? count + 1 : 0))
    }
    check(0)
    connection.send(bytesFromText(name))
    const reply = await answered.promise
    timer?.cancel()
    link.waiting = undefined
    if (reply === undefined || this.#isClosed || this.#links.size > maxIdle) this.#drop(link)
    return reply
  }
}
