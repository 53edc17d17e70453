import { Agent, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { Agent as SecureAgent } from 'node:https'
import { readStart } from '../../../core/base/read-start.ts'
import { uninstrumented } from '../../../core/contracts/tracing.ts'

const connectMs = 2_000
const silenceMs = 10_000
/** Idle connections are closed after this time, which is shorter than most servers keep them. */
const idleMs = 4_000
const maxAnswerBytes = 1_024 * 1_024

interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Posts to one server with Node's own client, since loading undici would block the application for about 40 ms. */
export class PostClient {
  readonly #agent: Agent
  #isClosed = false

  /** `ca`: the certificate authorities as PEM. Default: those of Node.js. */
  constructor(url: string, ca: string | undefined) {
    const options = { keepAlive: true, timeout: idleMs }
    this.#agent = url.startsWith('https:') ? new SecureAgent({ ...options, ca }) : new Agent(options)
  }

  async post(url: string, headers: Readonly<Record<string, string>>, body: Uint8Array): Promise<Answer> {
    if (this.#isClosed) throw new Error('the client is closed')
    const { origin, pathname, search } = new URL(url)
    const reply = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { method: 'POST', path: pathname + search, headers, agent: this.#agent }
      const sent = uninstrumented(() => request(origin, { ...options, timeout: connectMs }, resolve))
      sent.on('error', reject)
      // This timeout replaces the first once the socket has connected.
      sent.setTimeout(silenceMs, () => sent.destroy(new Error('the request timed out'))).end(body)
    })
    const answer = await readStart(reply, maxAnswerBytes + 1)
    if (answer.length > maxAnswerBytes) throw new Error(`the response is over ${maxAnswerBytes} bytes`)
    return { status: reply.statusCode as number, headers: reply.headers, body: answer }
  }

  /** Fails the requests in flight. */
  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }
}
