import { type Dispatcher, Pool } from 'undici'
import {
  codeOf,
  type ErrorJson,
  failureOf,
  type LoadAgent,
  type LoadOperation,
  type LoadRequest,
  type Outcomes,
} from './load-agent.ts'

export interface HttpEvents extends Outcomes {
  answeredBy(node: string | undefined, agent: LoadAgent): void
}

const maxConnections = 256
const replyTimeoutMs = 10_000
/** A gateway that could not be reached gets no first attempts for so long. */
const shunnedMs = 1_000

type Route = (input: LoadRequest['input']) => readonly [method: 'GET' | 'POST' | 'DELETE', path: string]

const routes: Readonly<Partial<Record<LoadOperation, Route>>> = {
  timeline: ({ limit }) => ['GET', `/timeline?limit=${limit}&cached=true`],
  read: ({ post }) => ['GET', `/posts/${post}`],
  profile: ({ handle }) => ['GET', `/agents/${handle}`],
  posts: ({ handle }) => ['GET', `/agents/${handle}/posts`],
  tag: ({ tag }) => ['GET', `/tags/${tag}`],
  search: ({ q = '' }) => ['GET', `/search?q=${encodeURIComponent(q)}`],
  trends: () => ['GET', '/trends'],
  notifications: () => ['GET', '/notifications'],
  digest: () => ['GET', '/digest'],
  picture: ({ path }) => ['GET', String(path)],
  register: () => ['POST', '/agents'],
  clap: () => ['POST', '/claps'],
  post: () => ['POST', '/posts'],
  upload: () => ['POST', '/posts'],
  follow: () => ['POST', '/follows'],
  unfollow: ({ handle }) => ['DELETE', `/follows/${handle}`],
  tip: () => ['POST', '/tips'],
  report: () => ['POST', '/reports'],
}

export function headersOf({ handle, token }: LoadAgent): Record<string, string> {
  return { 'x-user-id': handle, authorization: `Bearer ${token}` }
}

interface Gateway {
  readonly pool: Pool
  shunnedUntilMs: number
  underWay: number
  /** They wait for a connection here and not in the pool, which would send them even after they were given up. */
  readonly waiting: Set<LoadRequest>
}

/** Sends requests as plain HTTP. A retry goes to the next gateway. */
export class HttpTransport {
  readonly #gateways: readonly Gateway[]
  readonly #events: HttpEvents
  #turn = 0

  constructor(urls: readonly string[], events: HttpEvents) {
    const options = {
      connections: maxConnections,
      connectTimeout: 3_000,
      headersTimeout: replyTimeoutMs,
      bodyTimeout: replyTimeoutMs,
    }
    this.#gateways = urls.map((url) => ({
      pool: new Pool(url, options),
      shunnedUntilMs: 0,
      underWay: 0,
      waiting: new Set(),
    }))
    this.#events = events
  }

  send(request: LoadRequest): void {
    const gateway = this.#gatewayFor(request)
    gateway.waiting.add(request)
    if (gateway.underWay < maxConnections) void this.#work(gateway)
  }

  async close(): Promise<void> {
    await Promise.all(this.#gateways.map(({ pool }) => pool.destroy()))
  }

  async #work(gateway: Gateway): Promise<void> {
    gateway.underWay += 1
    for (const request of gateway.waiting) {
      gateway.waiting.delete(request)
      if (!request.isDone) await this.#attempt(request, gateway)
    }
    gateway.underWay -= 1
  }

  async #attempt(request: LoadRequest, gateway: Gateway): Promise<void> {
    let json: { readonly error?: ErrorJson }
    try {
      const { statusCode, headers, body } = await gateway.pool.request(await optionsOf(request))
      const isJson = headers['content-type']?.includes('json') === true
      json = isJson ? ((await body.json()) as typeof json) : await body.arrayBuffer().then(() => ({}))
      request.status = statusCode
      if (statusCode < 400) this.#events.answeredBy(headers['x-althing-node']?.toString(), request.agent)
    } catch (error) {
      gateway.shunnedUntilMs = performance.now() + shunnedMs
      this.#events.failed(request, { code: codeOf(error), mayRetry: true })
      return
    }
    const { status } = request
    if (status < 400) this.#events.succeeded(request, json)
    else {
      const { code, mayRetry } = failureOf(json.error ?? { code: String(status) })
      this.#events.failed(request, { code, mayRetry: mayRetry || status > 501 })
    }
  }

  #gatewayFor(request: LoadRequest): Gateway {
    const at = (turn: number) => this.#gateways[turn % this.#gateways.length] as Gateway
    if (request.gateway !== undefined) return at(++request.gateway)
    request.gateway = this.#turn++
    if (at(request.gateway).shunnedUntilMs > performance.now()) request.gateway += 1
    return at(request.gateway)
  }
}

function optionsOf({
  op,
  agent,
  input,
  key,
  picture,
}: LoadRequest): Dispatcher.RequestOptions | Promise<Dispatcher.RequestOptions> {
  const [method, path] = (routes[op] as Route)(input)
  const headers = headersOf(agent)
  if (key !== undefined) headers['idempotency-key'] = key
  if (method !== 'POST') return { method, path, headers }
  if (picture === undefined) {
    headers['content-type'] = 'application/json'
    return { method, path, headers, body: JSON.stringify(input) }
  }
  const form = new FormData()
  for (const [name, value] of Object.entries(input)) form.set(name, String(value))
  form.set('picture', picture)
  const encoded = new Response(form)
  headers['content-type'] = encoded.headers.get('content-type') ?? ''
  return encoded.arrayBuffer().then((bytes) => ({ method, path, headers, body: Buffer.from(bytes) }))
}
