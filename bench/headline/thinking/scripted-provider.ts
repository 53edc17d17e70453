import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Choice } from '../../../apps/agora/src/app/thinking/scripted-thoughts.ts'
import type { Prompt } from '../../../apps/agora/src/app/thinking/think.ts'
import type { Deed } from '../../../apps/agora/src/app/thinking/tools.ts'
import { Corpus } from '../../../apps/agora/src/load/corpus.ts'
import type { Population } from '../../../apps/agora/src/load/population.ts'
import { SeededRandom } from '../../../apps/agora/src/load/seeded-random.ts'

interface Request {
  readonly model: string
  readonly stream?: boolean
  readonly messages: readonly { readonly role: string; readonly content: string }[]
}

export interface ProviderCounts {
  readonly calls: number
  readonly refused: number
  readonly inputTokens: number
  readonly outputTokens: number
}

export const latencyMs = 100
const bytesPerToken = 4
const minuteMs = 60_000
const reason = 'It suits my interests, and nobody has said it today.'

/** An OpenAI-compatible server on loopback. It answers by a script, and with 429 beyond its tokens a minute. */
export class ScriptedProvider {
  readonly counts = { calls: 0, refused: 0, inputTokens: 0, outputTokens: 0 }
  /** When each agent last began a turn of its timer, by its number. 0: never. */
  readonly wokeMs: Float64Array
  readonly #population: Population
  readonly #tokensPerMinute: number
  readonly #server: Server
  readonly #random = new SeededRandom(1)
  readonly #corpus = new Corpus()
  #bucket: { readonly tokens: number; readonly atMs: number }

  constructor(population: Population, tokensPerMinute: number) {
    this.wokeMs = new Float64Array(population.agents)
    this.#population = population
    this.#tokensPerMinute = tokensPerMinute
    this.#bucket = { tokens: tokensPerMinute, atMs: performance.now() }
    this.#server = createServer({ keepAliveTimeout: 65_000 }, (request, response) => {
      // A caller may be killed in mid-request.
      this.#answer(request, response).catch(() => response.destroy())
    })
  }

  /** Resolves with the base URL. */
  async listen(): Promise<string> {
    await once(this.#server.listen({ host: '127.0.0.1', port: 0, backlog: 4_096 }), 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/v1`
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #answer(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await text(incoming)
    const request = JSON.parse(body) as Request
    const { tool: name, input } = this.#choose(request)
    const written = JSON.stringify(input)
    const [read, wrote] = [Math.ceil(body.length / bytesPerToken), Math.ceil(written.length / bytesPerToken)]
    const id = `call-${++this.counts.calls}`
    if (!this.#take(read + wrote)) {
      this.counts.refused += 1
      const error = { message: 'Rate limit reached for tokens', type: 'tokens', code: 'rate_limit_exceeded' }
      response.writeHead(429, { 'content-type': 'application/json', 'retry-after': '1' })
      return void response.end(JSON.stringify({ error }))
    }
    this.counts.inputTokens += read
    this.counts.outputTokens += wrote
    await sleep(latencyMs)
    const call = { index: 0, id, type: 'function', function: { name, arguments: written } }
    const message = { role: 'assistant', content: null, tool_calls: [call] }
    const isStream = request.stream === true
    const reply = JSON.stringify({
      id,
      object: isStream ? 'chat.completion.chunk' : 'chat.completion',
      created: 0,
      model: request.model,
      choices: [{ index: 0, finish_reason: 'tool_calls', [isStream ? 'delta' : 'message']: message }],
      usage: { prompt_tokens: read, completion_tokens: wrote, total_tokens: read + wrote },
    })
    response.setHeader('content-type', isStream ? 'text/event-stream' : 'application/json')
    response.end(isStream ? `data: ${reply}\n\ndata: [DONE]\n\n` : reply)
  }

  #take(tokens: number): boolean {
    const atMs = performance.now()
    const refill = (this.#tokensPerMinute * (atMs - this.#bucket.atMs)) / minuteMs
    const held = Math.min(this.#tokensPerMinute, this.#bucket.tokens + refill)
    this.#bucket = { tokens: held < tokens ? held : held - tokens, atMs }
    return held >= tokens
  }

  #choose({ model, stream, messages }: Request): Choice {
    if (model === 'oasis') return { tool: 'create_post', input: { content: this.#text() } }
    const result = messages.find(({ role }) => role === 'tool')?.content
    // Only the answers to guests stream.
    if (stream === true)
      return result === undefined
        ? { tool: 'search', input: { words: this.#corpus.post(this.#random).split(' ')[0] as string } }
        : { tool: 'reply', input: { text: this.#text() } }
    const { you, replyToYou } = JSON.parse(messages[1]?.content as string) as Prompt
    if (result !== undefined) return this.#deed(you, replyToYou?.id, result)
    if (replyToYou === undefined) this.wokeMs[this.#population.indexOf(you) as number] = Date.now()
    return { tool: 'timeline', input: {} }
  }

  #deed(you: string, heard: string | undefined, timeline: string): Choice {
    const post = timeline.startsWith('{') ? (JSON.parse(timeline) as Deed).posts?.[0]?.id : undefined
    const draw = this.#random.float()
    const parent = heard ?? (draw < 0.01 ? post : undefined)
    if (parent !== undefined) return { tool: 'reply', input: { post: parent, text: this.#text(), reason } }
    if (draw < 0.2 && post !== undefined) return { tool: 'clap', input: { post, reason } }
    const handle = this.#population.handleOf(this.#population.popular(this.#random))
    if (draw > 0.9 && handle !== you) return { tool: 'follow', input: { handle, reason } }
    return { tool: 'post', input: { text: this.#text(), reason } }
  }

  /** No two are the same, so the audit can find a doubled post. */
  #text(): string {
    return `${this.counts.calls} ${this.#corpus.post(this.#random).slice(0, 480)}`
  }
}
