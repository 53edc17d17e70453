import type { Agent } from 'undici'
import { LinkedSignal } from '../core/base/any-signal.ts'
import { errorText } from '../core/base/error-text.ts'
import { LazyPromise } from '../core/base/lazy-promise.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import type { HttpAnswer, HttpCall, HttpClient } from '../core/contracts/http-client.ts'

/** Shorter than most servers' idle timeout (5 s in Node.js), since a request is lost if it races with the close. */
const idleMs = 4_000

/** The error codes which prove that no byte of the request was sent. */
const unsentCodes: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'EMFILE',
  'ENFILE',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'UND_ERR_CONNECT_TIMEOUT',
])

/** Sends HTTP requests over pooled connections. It loads `undici` with the first request. */
export class NodeHttpClient implements HttpClient {
  readonly #agent = new LazyPromise(createAgent)

  async send(address: string, { method, target, headers, body, signals }: HttpCall): Promise<HttpAnswer> {
    const agent = await this.#agent.get()
    const linked = new LinkedSignal(signals)
    const { signal } = linked
    try {
      const reply = await agent.request({
        origin: `http://${address}`,
        path: target,
        method: method as 'GET',
        headers,
        body: body ?? null,
        signal,
      })
      reply.body.once('close', () => linked.release())
      return new NodeHttpAnswer(reply)
    } catch (cause) {
      linked.release()
      if (signal.aborted) throw signal.reason
      const { code = '' } = cause as NodeJS.ErrnoException
      if (code === 'UND_ERR_INVALID_ARG')
        throw new AlthingError('invalid-argument', `the request cannot be sent: ${errorText(cause)}`, {
          cause,
          outcome: 'none',
        })
      throw new AlthingError('unavailable', `${address} does not answer: ${errorText(cause)}`, {
        cause,
        outcome: unsentCodes.has(code) ? 'none' : 'unknown',
      })
    }
  }

  async close(): Promise<void> {
    await this.#agent.ifLoaded((agent) => agent.close())
  }
}

async function createAgent(): Promise<Agent> {
  const undici = await import('./http-agent.ts')
  return new undici.Agent({
    keepAliveTimeout: idleMs,
    connect: { timeout: 2_000 },
    // The caller has its own time limits.
    headersTimeout: 0,
    bodyTimeout: 0,
  })
}

type Reply = Awaited<ReturnType<Agent['request']>>

class NodeHttpAnswer implements HttpAnswer {
  readonly #reply: Reply

  constructor(reply: Reply) {
    this.#reply = reply
  }

  get status(): number {
    return this.#reply.statusCode
  }

  get headers(): Reply['headers'] {
    return this.#reply.headers
  }

  get body(): ReadableStream<Uint8Array> {
    return this.#reply.body.body as unknown as ReadableStream<Uint8Array>
  }

  text(): Promise<string> {
    return this.#reply.body.text()
  }
}
