import { Connection, type LinkEvents } from './load-connection.ts'

const reconnectMs = { first: 25, max: 1_000 }
const lookAroundMs = { first: 100, max: 10_000 }
/** A connection that was replaced keeps its agents for so long. Most have left by then, and only the rest must sign in again. */
const formerMs = 600_000

/** Keeps one connection open. When it is lost, the next goes through another gateway. */
export class Link {
  current: Connection | undefined
  readonly #urls: readonly string[]
  readonly #name: string
  readonly #events: LinkEvents
  /** Replaced, but it still has agents. */
  #former: Connection | undefined
  #formerUntilMs = 0
  #opening: Connection | undefined
  #gateway: number
  #attempts = 0
  /** Of the last connection that was used. */
  #lastName: string
  /** No attempt has been used since the last one began. */
  #hasFailed = false
  #wasOpen = false
  #notBeforeMs = 0
  #pauseMs = 0

  constructor(urls: readonly string[], gateway: number, name: string, events: LinkEvents) {
    this.#urls = urls
    this.#gateway = gateway
    this.#name = name
    this.#lastName = name
    this.#events = events
  }

  has(connection: object | undefined): connection is Connection {
    return connection !== undefined && (connection === this.current || connection === this.#former)
  }

  flush(): void {
    this.current?.flush()
    this.#former?.flush()
  }

  /** Connects if it must. While it shares its worker with one of `others`, it also looks for a free one now and then: a worker that comes back gets the agents that arrive. */
  sweep(nowMs: number, others: readonly Link[]): void {
    this.current?.sweep(nowMs)
    this.#former?.sweep(nowMs)
    if (nowMs > this.#formerUntilMs && this.#former?.isIdle) this.#former.close()
    if (this.#opening !== undefined || nowMs < this.#notBeforeMs) return
    // Only the later of two links moves. The earlier one's name still leads to this worker.
    const isTaken = ({ node, begunMs }: Connection): boolean =>
      node !== undefined && others.some(({ current }) => current?.node === node && current.begunMs < begunMs)
    if (this.current === undefined || (this.#former === undefined && isTaken(this.current)))
      this.#open(isTaken)
  }

  close(): void {
    for (const connection of [this.current, this.#former, this.#opening]) connection?.close()
  }

  #open(isTaken: (connection: Connection) => boolean): void {
    const urls = this.#urls.map((_, i, all) => all[(this.#gateway + i) % all.length] as string)
    // The same name leads back to the same worker, which still has the agents' posts.
    const name =
      this.current === undefined && !this.#hasFailed ? this.#lastName : `${this.#name}-${++this.#attempts}`
    this.#hasFailed = true
    const connection: Connection = new Connection(urls, name, this.#events, {
      open: () => {
        if (this.current !== undefined && isTaken(connection)) connection.close()
        else this.#use(connection, name)
      },
      close: () => this.#closed(connection),
    })
    this.#opening = connection
  }

  #use(connection: Connection, name: string): void {
    ;[this.#lastName, this.#hasFailed] = [name, false]
    if (this.#wasOpen && this.current === undefined) this.#events.reconnected()
    this.#wasOpen = true
    if (this.current !== undefined)
      [this.#former, this.#formerUntilMs] = [this.current, performance.now() + formerMs]
    this.current = connection
    this.#opening = undefined
    this.#pauseMs = 0
  }

  #closed(connection: Connection): void {
    if (connection !== this.#opening) this.#events.lost()
    if (connection === this.#former) {
      this.#former = undefined
      return
    }
    if (connection === this.#opening) this.#opening = undefined
    else [this.current, this.#pauseMs, this.#hasFailed] = [undefined, 0, false]
    if (this.current === undefined) this.#gateway += 1
    const { first, max } = this.current === undefined ? reconnectMs : lookAroundMs
    this.#notBeforeMs = performance.now() + Math.min(max, this.#pauseMs)
    this.#pauseMs = Math.min(max, Math.max(first, this.#pauseMs * 1.5))
  }
}
