import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { WebSocket } from 'ws'
import { codeOf, type ErrorJson, failureOf, type LoadRequest, type Outcomes } from './load-agent.ts'
import type { Post } from '../app/agents/records.ts'
import { SeenPushes } from './seen-pushes.ts'

export interface LinkEvents extends Outcomes {
  pushed(post: Post, to: readonly string[]): void
  /** A session that had agents has ended. */
  lost(): void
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
const abnormalClosure = 1006
const lost = { code: 'link lost', mayRetry: true }

/** One session at `/link`. If its WebSocket breaks, it tries to resume through the next gateway. */
export class Connection {
  /** The worker, as the gateway names it. */
  node: string | undefined
  readonly begunMs = performance.now()
  readonly seen = new SeenPushes()
  readonly #urls: readonly string[]
  readonly #name: string
  readonly #on: { open(): void; close(): void }
  readonly #secret = randomUUID()
  #socket: WebSocket
  #dials = 0
  #pushes = 0
  #canResume = false
  readonly #events: LinkEvents
  readonly #pending = new Map<number, LoadRequest>()
  #outbox: object[] = []
  #nextId = 1
  #heardMs = this.begunMs
  #pingedMs = 0

  /** `urls` are the gateways, in the order to try them. */
  constructor(
    urls: readonly string[],
    name: string,
    events: LinkEvents,
    on: { open(): void; close(): void },
  ) {
    this.#urls = urls
    this.#name = name
    this.#events = events
    this.#on = on
    this.#socket = this.#dial()
  }

  /** The wall time of the last message. */
  get heardAtMs(): number {
    return Date.now() - (performance.now() - this.#heardMs)
  }

  get isIdle(): boolean {
    return this.#pending.size === 0
  }

  add(request: LoadRequest): void {
    if (this.#pending.size === 0) this.#heardMs = performance.now()
    const id = this.#nextId++
    this.#pending.set(id, request)
    const { op, agent, key, seen, input } = request
    this.#outbox.push({ id, op, as: agent.handle, key, seen, ...input })
    if (this.#outbox.length >= requestsPerFrameMax) this.flush()
  }

  flush(): void {
    if (this.#outbox.length === 0 || this.#socket.readyState !== WebSocket.OPEN) return
    this.#socket.send(JSON.stringify(this.#outbox))
    this.#outbox = []
  }

  /** Forgets the requests that were given up, and ends a connection that has gone silent. */
  sweep(nowMs: number): void {
    const silentMs = this.isIdle || this.#socket.readyState !== WebSocket.OPEN ? 0 : nowMs - this.#heardMs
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
    this.#canResume = false
    this.#socket.terminate()
  }

  #dial(): WebSocket {
    const url = this.#urls[this.#dials++ % this.#urls.length] as string
    const socket = new WebSocket(`${url.replace(/^http/, 'ws')}/link`, {
      // The gateway chooses the worker by the name.
      headers: {
        'x-user-id': this.#name,
        'x-link-session': this.#secret,
        'x-link-pushes': `${this.#pushes}`,
      },
      handshakeTimeout: handshakeMs,
      perMessageDeflate: false,
      skipUTF8Validation: true,
    })
    this.#canResume = false
    socket.once('upgrade', ({ headers }: IncomingMessage) => socket.once('open', () => this.#opened(headers)))
    socket.on('message', (data) => this.#take(JSON.parse(data.toString()) as Message[]))
    socket.on('pong', () => this.#take([]))
    socket.on('error', (error) => this.#events.notConnected(codeOf(error)))
    socket.once('close', (code) => this.#closed(code))
    return socket
  }

  #opened(headers: IncomingMessage['headers']): void {
    this.#canResume = headers['x-link-resumed'] !== undefined
    if (this.#dials === 1) {
      this.node = headers['x-althing-node']?.toString()
      this.#on.open()
    } else if (headers['x-link-resumed'] === 'true') this.#events.reconnected()
    else this.close()
  }

  #closed(code: number): void {
    const pending = [...this.#pending.values()]
    this.#pending.clear()
    this.#outbox = []
    if (this.#canResume && code === abnormalClosure) this.#socket = this.#dial()
    else this.#on.close()
    for (const request of pending) this.#events.failed(request, lost)
  }

  #take(messages: readonly Message[]): void {
    this.#heardMs = performance.now()
    for (const { id = 0, ok, error, post, to = [] } of messages) {
      this.#pushes += to.length
      if (post !== undefined) {
        this.seen.add(post, to)
        this.#events.pushed(post, to)
      }
      const request = this.#pending.get(id)
      if (request === undefined) continue
      this.#pending.delete(id)
      if (error === undefined) this.#events.succeeded(request, ok)
      else this.#events.failed(request, failureOf(error))
    }
  }
}
