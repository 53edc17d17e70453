import type { HttpClient } from '../../../core/contracts/http-client.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { anySignal } from '../../../core/base/any-signal.ts'
import { drawDelayUs } from '../../../testing/world/network-links.ts'
import type { Simulation } from '../../../testing/world/simulation.ts'
import { type Faults, seconds, type Strike } from './faults.ts'
import type { Life } from './life.ts'

/** A request and an answer travel whole, as plain data. */
export interface SentRequest {
  readonly url: string
  readonly method: string
  readonly headers: [string, string][]
  readonly body: ArrayBuffer | null
}

export interface SentAnswer extends Pick<SentRequest, 'headers' | 'body'> {
  readonly status: number
  readonly statusText: string
}

export interface HttpServer {
  readonly name: string
  /** Requests wait while it is `starting` for the first time. It is `mute` if its `main` has returned no handler. */
  readonly state: 'starting' | 'serving' | 'down' | 'mute'
  /** Calls `done` once, without an answer if the process dies first. */
  answer(request: SentRequest, done: (answer?: SentAnswer) => void): void
}

/** One request on its way. `life` is the calling process, and `strike` is the fault that is due for it, if any. */
interface Exchange {
  readonly life: Life
  readonly request: SentRequest
  readonly host: string
  readonly label: string
  readonly strike: Strike | undefined
  answered(answer: SentAnswer): void
  failed(code: string, afterMs?: number): void
}

const maxRedirects = 20
/** A caller without a timeout learns after this long that a partition has swallowed its request. */
const giveUpMs = 10_000

/** Carries `fetch` calls between simulated processes, and may lose or delay the request or the answer. */
export class SimulatedHttp {
  readonly #simulation: Simulation
  readonly #faults: Faults
  readonly #servers = new Map<string, HttpServer[]>()

  constructor(simulation: Simulation, faults: Faults) {
    this.#simulation = simulation
    this.#faults = faults
  }

  add(host: string, server: HttpServer): void {
    this.#servers.set(host, [...(this.#servers.get(host) ?? []), server])
  }

  /** `sending` is called with the method and URL of each request that leaves. */
  async fetch(life: Life, given: Request, signal: AbortSignal | undefined, sending: (label: string) => void) {
    const { url, method, redirect } = given
    const body = given.body === null ? null : await given.arrayBuffer()
    let request: SentRequest = { url, method, headers: [...given.headers], body }
    for (let count = 0; count <= maxRedirects; count++) {
      signal?.throwIfAborted()
      sending(labelOf(request))
      const answer = await this.#exchange(life, request, signal)
      const next = redirect === 'manual' ? undefined : redirected(request, answer)
      if (next === undefined) return responseOf(answer, request, count > 0)
      if (redirect === 'error') break
      request = next
    }
    throw new TypeError('fetch failed', {
      cause: new Error('the response is an unexpected redirect, or there were too many redirects'),
    })
  }

  #exchange(life: Life, request: SentRequest, signal: AbortSignal | undefined): Promise<SentAnswer> {
    return new Promise((resolve, reject) => {
      const abort = (): void => reject(signal?.reason)
      const settle = (afterMs: number, action: () => void): void => {
        life.world.timers.after(afterMs, () => {
          signal?.removeEventListener('abort', abort)
          action()
        })
      }
      const host = new URL(request.url).hostname
      const label = labelOf(request)
      if (!this.#servers.has(host))
        throw life.escaped(
          `sent ${label}, but no process has that host name`,
          `Add sim.serve('${host}', handler).`,
        )
      signal?.addEventListener('abort', abort, { once: true })
      const failure = (code: string): Error =>
        new TypeError('fetch failed', { cause: Object.assign(new Error(`${code} ${host}`), { code }) })
      this.#send({
        ...{ life, request, host, label },
        strike: this.#faults.at(life.name, 'request', ['lost-request', 'lost-answer', 'delay']),
        answered: (answer) => settle(0, () => resolve(answer)),
        failed: (code, afterMs = 1) => settle(afterMs, () => reject(failure(code))),
      })
    })
  }

  /**
   * Sends the request to a random process that serves its host. If none does yet, it waits for one that is starting.
   */
  #send(exchange: Exchange): void {
    const { life, host, label, strike } = exchange
    const servers = this.#servers.get(host) ?? []
    const serving = servers.filter(({ state }) => state === 'serving')
    if (serving.length > 0) {
      const server = life.random.pick(serving)
      if (strike?.kind === 'lost-request') return this.#lose(exchange, strike, `${label} from ${life.name}`)
      const isLate = strike?.kind === 'delay' && strike.random.chance(0.5)
      const lateMs = isLate ? delay(strike, `${label} from ${life.name}`) : 0
      this.#travel(exchange, [life.name, server.name], lateMs, () => this.#arrive(exchange, server, isLate))
    } else if (servers.some(({ state }) => state === 'starting')) {
      life.world.timers.after(20, () => this.#send(exchange))
    } else if (servers.every(({ state }) => state === 'mute')) {
      life.escaped(`sent ${label}, but ${host} serves nothing`, 'Return a handler from its main.')
    } else exchange.failed('ECONNREFUSED')
  }

  #arrive(exchange: Exchange, server: HttpServer, wasLate: boolean): void {
    const { life, request, label, strike } = exchange
    if (server.state !== 'serving') return exchange.failed('ECONNREFUSED')
    server.answer(request, (answer) => {
      if (answer === undefined) return exchange.failed('ECONNRESET')
      const what = `the answer (${answer.status}) to ${label} from ${life.name}`
      if (strike?.kind === 'lost-answer') return this.#lose(exchange, strike, what)
      const lateMs = strike?.kind === 'delay' && !wasLate ? delay(strike, what) : 0
      this.#travel(exchange, [server.name, life.name], lateMs, () => exchange.answered(answer))
    })
  }

  #travel(exchange: Exchange, [from, to]: [string, string], lateMs: number, arrive: () => void): void {
    const { network } = this.#simulation
    const link = network.link(from, to)
    if (link.isBlocked) exchange.failed('ETIMEDOUT', giveUpMs)
    else this.#simulation.after(drawDelayUs(link, exchange.life.random) / 1_000 + lateMs, arrive)
  }

  #lose(exchange: Exchange, strike: Strike, what: string): void {
    strike.tell(`${what} is lost`)
    exchange.failed('ECONNRESET', strike.random.pick([5, 500, giveUpMs]))
  }
}

function delay({ random, tell }: Strike, what: string): number {
  const lateMs = random.pick([200, 2_000, 12_000]) * random.between(0.5, 1)
  tell(`${what} is ${seconds(lateMs)} late`)
  return lateMs
}

export function labelOf({ method, url }: SentRequest): string {
  return `${method} ${url.replace(/^https?:\/\//, '').slice(0, 50)}`
}

/** The request that follows a redirect, by the rules of `fetch`, or `undefined` if the answer is no redirect. */
function redirected(request: SentRequest, { status, headers }: SentAnswer): SentRequest | undefined {
  const location = headers.find(([name]) => name === 'location')?.[1]
  if (location === undefined || ![301, 302, 303, 307, 308].includes(status)) return undefined
  const url = new URL(location, request.url)
  const becomesGet = status === 303 ? request.method !== 'HEAD' : status < 303 && request.method === 'POST'
  const isForeign = url.origin !== new URL(request.url).origin
  const kept = request.headers.filter(
    ([name]) =>
      !(becomesGet && name.startsWith('content-')) && !(isForeign && /^(authorization|cookie)$/.test(name)),
  )
  return { ...request, url: url.href, headers: kept, ...(becomesGet && { method: 'GET', body: null }) }
}

function responseOf(
  { body, ...init }: SentAnswer,
  { url, method }: SentRequest,
  redirected: boolean,
): Response {
  const response = new Response(method === 'HEAD' ? null : body, init)
  return Object.defineProperties(response, { url: { value: url }, redirected: { value: redirected } })
}

/** The HTTP client for calls between services through `althing.resilience`. */
export function httpClientOver(fetch: Life['fetch']): HttpClient {
  return {
    async send(address, { method, target, headers, body, signals }) {
      const signal = anySignal(signals)
      try {
        const init = { method, headers, body, signal, redirect: 'manual' } as RequestInit
        const response = await fetch(`http://${address}${target}`, init)
        return {
          status: response.status,
          headers: Object.fromEntries(response.headers),
          body: response.body ?? (new Response('').body as ReadableStream<Uint8Array>),
          text: () => response.text(),
        }
      } catch (cause) {
        if (signal.aborted) throw signal.reason
        const isRefused = ((cause as Error).cause as { code?: string } | undefined)?.code === 'ECONNREFUSED'
        const outcome = isRefused ? 'none' : 'unknown'
        throw new AlthingError('unavailable', `${address} does not answer`, { cause, outcome })
      }
    },
    close: async () => {},
  }
}
