import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { ExchangeEnd, ForwardStep, ProxyExchange, ProxyStep } from '../../../core/contracts/http.ts'
import { Attempt, type AttemptEvents, boundsFor } from './attempt.ts'
import type { IncomingRequest } from './client.ts'
import { attemptFailure } from './failure.ts'
import { instanceHeaders, passOnHeaders } from './headers.ts'
import type { ProxyContext } from './request.ts'
import type { TunnelClient } from './tunnel-client.ts'
import { ReplyError, type ReplyHead } from './http-reply-parser.ts'

/** After one side has ended, the other has this long to follow. */
const lingerMs = 10_000
const keepAliveMs = 30_000

// Proxies one WebSocket. The `exchange` is the routing logic, which names the instance for each attempt. The handshake
// is forwarded with the client's own key, and after status 101 bytes are piped both ways without being inspected.
export class Tunnel implements AttemptEvents {
  readonly #context: ProxyContext
  readonly #request: IncomingRequest
  readonly #client: TunnelClient
  readonly #clientStream: Duplex
  /** Bytes that the client sent right after its handshake, without waiting for the reply. */
  readonly #early: Buffer
  readonly #exchange: ProxyExchange
  readonly #done: () => void
  #step: ForwardStep | undefined
  #attempt: Attempt | undefined
  #instance: Socket | undefined
  #isAnswered = false
  #isEnded = false

  constructor(
    context: ProxyContext,
    request: IncomingRequest,
    client: TunnelClient,
    early: Buffer,
    exchange: ProxyExchange,
    done: () => void,
  ) {
    this.#context = context
    this.#request = request
    this.#client = client
    this.#clientStream = client.stream
    this.#early = early
    this.#exchange = exchange
    this.#done = done
    this.#clientStream.on('error', () => this.#clientStream.destroy())
    this.#clientStream.once('close', () => this.#clientClosed())
    this.#clientStream.once('end', () => {
      // Before the tunnel is up, no pipe passes the client's end on to the instance.
      if (this.#instance === undefined) this.#clientStream.destroy()
    })
  }

  get feedBytes(): number | undefined {
    return this.#instance && this.#instance.bytesRead + this.#instance.bytesWritten
  }

  start(): void {
    const { ready } = this.#exchange
    if (ready === undefined) this.#next()
    else void ready.then(() => this.#next())
  }

  #next(): void {
    if (this.#isEnded) return
    const step = this.#exchange.next()
    if (step instanceof Promise) void step.then((known) => this.#applyStep(known))
    else this.#applyStep(step)
  }

  #applyStep(step: ProxyStep): void {
    if (this.#isEnded) return
    if (step.kind === 'forward') {
      this.#forward(step)
      return
    }
    this.#end('refused')
    this.#client.refuse(step.status, step.error, step.replyHeaders)
  }

  abort(): void {
    this.#clientStream.destroy()
    this.#attempt?.abort()
    this.#instance?.destroy()
  }

  /** Informational replies are dropped, since a WebSocket has no use for them. */
  informed(): void {}

  switched(reply: ReplyHead, socket: Socket, early: Buffer): void {
    if (!this.#client.accepts(reply)) {
      socket.destroy()
      this.failed(new ReplyError('HPE_UPGRADE', 'the reply has the wrong Sec-WebSocket-Accept'))
      return
    }
    socket.setKeepAlive(true, keepAliveMs)
    this.#answer(reply, true)
    if (early.length > 0) this.#clientStream.write(early)
    if (this.#early.length > 0) socket.write(this.#early)
    this.#clientStream.pipe(socket)
    this.#pipeFromInstance(socket)
  }

  /** The instance refused the upgrade. Its reply is forwarded, and ends by closing the connection. */
  replied(reply: ReplyHead): void {
    this.#answer(reply, false)
  }

  body(chunk: Buffer): void {
    this.#clientStream.write(chunk)
  }

  awaiting(): void {
    if (!this.#clientStream.writableNeedDrain) return
    this.#attempt?.pause()
    this.#clientStream.once('drain', () => this.#attempt?.resume())
  }

  completed(): void {
    this.#clientStream.end(() => this.#clientStream.destroy())
  }

  failed(error: Error): void {
    if (this.#isEnded) return
    if (this.#isAnswered) {
      this.abort()
      return
    }
    this.#exchange.failed(attemptFailure(error, this.#attempt, true))
    this.#next()
  }

  #forward(step: ForwardStep): void {
    this.#step = step
    const { url } = this.#request
    const headers = instanceHeaders(this.#request, step)
    headers.push('Connection', 'Upgrade', 'Upgrade', 'websocket')
    try {
      const { instances, bounds, timers } = this.#context
      const head = { method: 'GET', path: step.target ?? (url as string), headers, isChunked: false }
      const instance = instances.to(step.address)
      const canSwitch = true
      this.#attempt = new Attempt(instance, head, boundsFor(step, bounds), timers, this, canSwitch)
      this.#attempt.end()
      this.#attempt.callOffAt(step.signal)
    } catch (error) {
      this.#attempt = undefined
      this.failed(error as Error)
    }
  }

  #answer(reply: ReplyHead, isOpen: boolean): void {
    this.#isAnswered = true
    const { statusCode, statusMessage, rawHeaders } = reply
    const fields = passOnHeaders(rawHeaders, (this.#step as ForwardStep).replyHeaders)
    this.#exchange.answered(statusCode)
    this.#client.answer(statusCode, statusMessage, fields, isOpen)
  }

  #pipeFromInstance(instance: Socket): void {
    this.#instance = instance
    instance.on('error', () => instance.destroy())
    instance.pipe(this.#clientStream)
    this.#lingerAfter(instance, this.#clientStream)
    this.#lingerAfter(this.#clientStream, instance)
    instance.once('close', () => this.#end('replied'))
  }

  #lingerAfter(one: Duplex, other: Duplex): void {
    one.once('end', () => {
      const timer = setTimeout(() => other.destroy(), lingerMs)
      timer.unref()
      other.once('close', () => clearTimeout(timer))
    })
    one.once('close', () => {
      // After a clean end, data in flight is still delivered. After an error, close the other side at once.
      if (!one.readableEnded) other.destroy()
    })
  }

  #clientClosed(): void {
    this.#end(this.#isAnswered ? 'replied' : 'abandoned')
    this.#attempt?.abort()
  }

  #end(end: ExchangeEnd): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#exchange.ended(end)
    this.#done()
  }
}
