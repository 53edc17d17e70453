import type { IncomingMessage } from 'node:http'
import { WebSocket } from 'ws'
import { codeOf, type ErrorJson, failureOf, type LoadRequest, type Outcomes } from './load-agent.ts'
import type { Post } from '../app/agents/records.ts'

export interface LinkEvents extends Outcomes {
  pushed(post: Post, to: readonly string[]): void
  reconnected(): void
  notConnected(code: string): void
}

interface Message {
  readonly id?: number
  readonly ok?: unknown
  readonly error?: ErrorJson
  readonly post?: Post
  readonly to?: readonly string[]
}

const requestsPerFrameMax = 200
const handshakeMs = 5_000
/** A connection that owes replies and says nothing is pinged, and then taken for dead. A worker that waits for the store still answers pings. */
const silenceMs = { ping: 2_000, max: 6_000 }
const reconnectMs = { first: 25, max: 1_000 }
const lookAroundMs = { first: 100, max: 10_000 }
/** A connection that was replaced keeps its agents for so long. Most have left by then, and only the rest must sign in again. */
const formerMs = 600_000
const lost = { code: 'link lost', mayRetry: true }

/** One WebSocket to `/link`. */
export class Connection {
  /** The worker, as the gateway names it. */
  node: string | undefined
  readonly #socket: WebSocket
  readonly #events: LinkEvents
  readonly #pending = new Map<number, LoadRequest>()
  #outbox: object[] = []
  #nextId = 1
  #heardMs = 0
  #pingedMs = 0

  constructor(url: string, name: string, events: LinkEvents, on: { open(): void; close(): void }) {
    this.#events = events
    this.#socket = new WebSocket(`${url.replace(/^http/, 'ws')}/link`, {
      // The gateway chooses the worker by it.
      headers: { 'x-user-id': name },
      handshakeTimeout: handshakeMs,
      perMessageDeflate: false,
      skipUTF8Validation: true,
    })
    this.#socket.once('upgrade', (reply: IncomingMessage) => {
      this.node = reply.headers['x-althing-node']?.toString()
    })
    this.#socket.once('open', on.open)
    this.#socket.on('message', (data) => this.#take(JSON.parse(data.toString()) as Message[]))
    this.#socket.on('pong', () => this.#take([]))
    this.#socket.on('error', (error) => events.notConnected(codeOf(error)))
    this.#socket.once('close', () => {
      on.close()
      for (const request of this.#pending.values()) events.failed(request, lost)
      this.#pending.clear()
    })
  }

  get isIdle(): boolean {
    return this.#pending.size === 0
  }

  add(request: LoadRequest): void {
    if (this.#pending.size === 0) this.#heardMs = performance.now()
    const id = this.#nextId++
    this.#pending.set(id, request)
    this.#outbox.push({ id, op: request.op, as: request.agent.handle, key: request.key, ...request.input })
    if (this.#outbox.length >= requestsPerFrameMax) this.flush()
  }

  flush(): void {
    if (this.#outbox.length === 0) return
    this.#socket.send(JSON.stringify(this.#outbox))
    this.#outbox = []
  }

  /** Forgets the requests that were given up, and ends a connection that has gone silent. */
  sweep(nowMs: number): void {
    const silentMs = this.#pending.size === 0 ? 0 : nowMs - this.#heardMs
    if (silentMs > silenceMs.max) this.close()
    else if (silentMs > silenceMs.ping && this.#pingedMs < this.#heardMs) {
      this.#pingedMs = nowMs
      this.#socket.ping()
    }
    for (const [id, request] of this.#pending) {
      if (!request.isDone) return
      this.#pending.delete(id)
    }
  }

  close(): void {
    this.#socket.terminate()
  }

  #take(messages: readonly Message[]): void {
    this.#heardMs = performance.now()
    for (const { id = 0, ok, error, post, to = [] } of messages) {
      if (post !== undefined) this.#events.pushed(post, to)
      const request = this.#pending.get(id)
      if (request === undefined) continue
      this.#pending.delete(id)
      if (error === undefined) this.#events.succeeded(request, ok)
      else this.#events.failed(request, failureOf(error))
    }
  }
}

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
    const isTaken = ({ node }: Connection): boolean =>
      node !== undefined && others.some((other) => other !== this && other.current?.node === node)
    if (this.current === undefined || (this.#former === undefined && isTaken(this.current)))
      this.#open(isTaken)
  }

  close(): void {
    for (const connection of [this.current, this.#former, this.#opening]) connection?.close()
  }

  #open(isTaken: (connection: Connection) => boolean): void {
    const url = this.#urls[this.#gateway % this.#urls.length] as string
    // The same name leads back to the same worker, which still has the agents' posts.
    const name =
      this.current === undefined && !this.#hasFailed ? this.#lastName : `${this.#name}-${++this.#attempts}`
    this.#hasFailed = true
    const connection: Connection = new Connection(url, name, this.#events, {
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
