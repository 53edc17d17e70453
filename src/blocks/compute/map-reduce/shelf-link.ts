// How chunks travel. A request is the text `FILE/INDEX`; the reply is the sealed chunk, or one byte if there is none.
import { bytesFromText } from '../../../core/base/bytes.ts'
import { createDeferred } from '../../../core/base/deferred.ts'
import type { Connection, Network, Timers } from '../../../core/contracts/world.ts'

const timeoutMs = 15_000
const idleMax = 64
const requestBytesMax = 64
const queuedBytesMax = 1024 * 1024

/** Answers one request at a time. A caller that does not wait for its answer is cut off. */
export function serveChunks(
  connection: Connection,
  read: (name: string) => Promise<Uint8Array | undefined>,
): void {
  let isBusy = false
  connection.handle({
    frame: (frame) => {
      if (isBusy || frame.length > requestBytesMax || connection.queuedBytes > queuedBytesMax)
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

interface Link {
  readonly address: string
  readonly connection: Connection
  waiting?: (reply: Uint8Array | undefined) => void
}

/** Asks other shelves, and uses its connections again. */
export class ChunkClient {
  readonly #network: Network
  readonly #timers: Timers
  readonly #links = new Set<Link>()
  #isClosed = false

  constructor(network: Network, timers: Timers) {
    this.#network = network
    this.#timers = timers
  }

  /** `undefined` when there is no answer. */
  async ask(address: string, name: string): Promise<Uint8Array | undefined> {
    const idle = [...this.#links].find((link) => link.address === address && link.waiting === undefined)
    // An idle connection may have broken unnoticed.
    const reply = idle && (await this.#askOver(idle, name))
    if (reply !== undefined || this.#isClosed) return reply
    const connection = await this.#network.connect(address).catch(() => undefined)
    if (connection === undefined) return undefined
    const link: Link = { address, connection }
    this.#links.add(link)
    connection.handle({
      frame: (frame) => link.waiting?.(frame),
      closed: () => {
        this.#links.delete(link)
        link.waiting?.(undefined)
      },
    })
    return await this.#askOver(link, name)
  }

  close(): void {
    this.#isClosed = true
    for (const { connection } of this.#links) connection.close()
  }

  async #askOver(link: Link, name: string): Promise<Uint8Array | undefined> {
    const answered = createDeferred<Uint8Array | undefined>()
    link.waiting = (reply) => answered.resolve(reply)
    const timer = this.#timers.after(timeoutMs, () => answered.resolve(undefined))
    link.connection.send(bytesFromText(name))
    const reply = await answered.promise
    timer.cancel()
    link.waiting = undefined
    if (reply === undefined || this.#isClosed || this.#links.size > idleMax) {
      this.#links.delete(link)
      link.connection.close()
    }
    return reply
  }
}
