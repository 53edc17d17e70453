import { SlotTable } from '../../../core/base/slot-table.ts'
import type { ProxyExchange, ProxyHandler } from '../../../core/contracts/http.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { Arrivals } from './arrivals.ts'
import type { IncomingRequest, OutgoingReply } from './client.ts'
import { PlainRequest, type ProxyContext } from './request.ts'
import type { TunnelClient } from './tunnel-client.ts'
import { Tunnel } from './tunnel.ts'

/** The connection on which a request arrived. */
export interface Origin {
  readonly remoteAddress: string
  readonly isSecure: boolean
}

/** A request or tunnel in flight. */
interface Abortable {
  /** Bytes carried so far. Set only for open WebSockets and event streams, whose clients reconnect. */
  readonly feedBytes: number | undefined
  abort(): void
}

/** Tracks all requests and tunnels in flight through the proxy, for any version of HTTP. */
export class Exchanges {
  readonly context: ProxyContext
  readonly arrivals = new Arrivals()
  readonly #handler: ProxyHandler
  readonly #open = new SlotTable<Abortable>()
  readonly #waiting: (() => void)[] = []
  /** The total number of requests and tunnels that have begun. */
  begun = 0

  constructor(context: ProxyContext, handler: ProxyHandler) {
    this.context = context
    this.#handler = handler
  }

  get isIdle(): boolean {
    return this.#open.size === 0
  }

  serve(
    request: IncomingRequest,
    reply: OutgoingReply,
    awaitsContinue: boolean,
    origin: Origin,
  ): PlainRequest {
    const exchange = this.#begin(request, origin, false)
    const plain = new PlainRequest(this.context, request, reply, awaitsContinue, exchange, () =>
      this.#ended(slot),
    )
    const slot = this.#open.add(plain)
    this.arrivals.afterwards(() => plain.run())
    return plain
  }

  tunnel(request: IncomingRequest, client: TunnelClient, early: Buffer, origin: Origin): void {
    const exchange = this.#begin(request, origin, true)
    const tunnel = new Tunnel(this.context, request, client, early, exchange, () => this.#ended(slot))
    const slot = this.#open.add(tunnel)
    this.arrivals.afterwards(() => tunnel.start())
  }

  /** Resolves once nothing is in flight. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      if (this.isIdle) resolve()
      else this.#waiting.push(resolve)
    })
  }

  /** Until cancelled, cuts the WebSockets and event streams that carry nothing for a whole interval. */
  cutIdleFeeds(intervalMs: number): Timer {
    // Weak, so that an exchange which has ended is not kept in memory until the draining ends.
    const bytesAtLastSweep = new WeakMap<Abortable, number>()
    let timer: Timer
    const sweep = (): void => {
      timer = this.context.timers.after(intervalMs, sweep)
      for (const exchange of this.#open.values()) {
        const { feedBytes } = exchange
        if (feedBytes === undefined) continue
        if (bytesAtLastSweep.get(exchange) === feedBytes) exchange.abort()
        else bytesAtLastSweep.set(exchange, feedBytes)
      }
    }
    sweep()
    return { cancel: () => timer.cancel() }
  }

  cut(): void {
    for (const exchange of this.#open.values()) exchange.abort()
  }

  #begin(request: IncomingRequest, origin: Origin, isUpgrade: boolean): ProxyExchange {
    this.begun += 1
    const { method = 'GET', url = '/', headers, httpVersion } = request
    return this.#handler.begin({ method, target: url, headers, httpVersion, isUpgrade, ...origin })
  }

  #ended(slot: number): void {
    this.#open.take(slot)
    if (this.isIdle) for (const resolve of this.#waiting.splice(0)) resolve()
  }
}
