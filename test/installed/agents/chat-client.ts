import {
  DefaultChatTransport,
  isToolUIPart,
  readUIMessageStream,
  type UIMessage,
  type UIMessageChunk,
} from 'ai'
import { pause } from '../../processes/support/eventually.ts'
import type { Fleet } from './fleet.ts'

const textOf = ({ parts }: UIMessage): string =>
  parts.map((part) => (part.type === 'text' ? part.text : '')).join('')

/** Does for one agent what the chat page does. Each request goes to the next process. */
export class ChatClient {
  readonly agent: string
  /** The text shown for each turn, with `stopped` after a Stop. */
  readonly answers: string[] = []
  readonly #fleet: Fleet
  readonly #signal: AbortSignal
  #lastMessageId = ''
  #isStopped = false

  constructor(fleet: Fleet, agent: string, signal: AbortSignal) {
    this.agent = agent
    this.#fleet = fleet
    this.#signal = signal
  }

  /** Approves every call until Stop. With its key, a repeated POST joins its turn, so a cut response is simply asked for again. */
  async ask(turn: number): Promise<void> {
    this.#isStopped = false
    let next: UIMessage | undefined = {
      id: `${turn}`,
      role: 'user',
      parts: [{ type: 'text', text: `${this.agent} ${turn}` }],
    }
    while (next !== undefined) {
      const sent: UIMessage = next
      const message = await this.#repeat(() => this.#follow(turn, sent))
      const asked =
        message?.parts.filter(isToolUIPart).filter(({ state }) => state === 'approval-requested') ?? []
      for (const part of asked)
        Object.assign(part, { state: 'approval-responded', approval: { ...part.approval, approved: true } })
      next = asked.length > 0 && !this.#isStopped ? message : undefined
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    const path = `/chat/main/stream?message=${this.#lastMessageId}`
    await this.#repeat(() => this.#fetch(path, { method: 'DELETE' }))
  }

  /** The text of each stored message. */
  history(): Promise<string[] | undefined> {
    return this.#repeat(async () => ((await (await this.#fetch('')).json()) as UIMessage[]).map(textOf))
  }

  async #follow(turn: number, sent: UIMessage): Promise<UIMessage | undefined> {
    this.#lastMessageId = sent.id
    const transport = new DefaultChatTransport({
      headers: { 'idempotency-key': sent.id },
      fetch: (_, options) => this.#fetch('/chat', options),
    })
    const request = { chatId: 'main', messages: [sent], messageId: undefined, abortSignal: undefined }
    let last: UIMessageChunk['type'] | undefined
    const watch = new TransformStream<UIMessageChunk>({
      transform: (chunk, out) => out.enqueue(((last = last === 'abort' ? last : chunk.type), chunk)),
    })
    const stream = (await transport.sendMessages({ ...request, trigger: 'submit-message' })).pipeThrough(
      watch,
    )
    let message = sent.role === 'assistant' ? structuredClone(sent) : undefined
    for await (message of readUIMessageStream({ stream, message, terminateOnError: true })) {
      this.answers[turn] = textOf(message)
      this.#lastMessageId = message.id
    }
    if (last === 'finish') return message
    if (last !== 'abort') throw new Error('the stream was cut')
    this.answers[turn] += 'stopped'
    return undefined
  }

  async #fetch(path: string, options?: RequestInit): Promise<Response> {
    const response = await fetch(
      `http://127.0.0.1:${this.#fleet.nextPort()}/agents/${this.agent}${path}`,
      options,
    )
    if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`)
    return response
  }

  async #repeat<T>(attempt: () => Promise<T>): Promise<T | undefined> {
    while (!this.#signal.aborted)
      try {
        return await attempt()
      } catch {
        await pause(1_000)
      }
    return undefined
  }
}
