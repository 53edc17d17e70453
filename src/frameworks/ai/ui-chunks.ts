import { streamText, type Tool, type ToolSet, type UIMessageChunk } from 'ai'
import type { Model, Part, Request } from './model-reply.ts'

type Words = Extract<Part | UIMessageChunk, { type: 'text-delta' | 'reasoning-delta' }>

/** Has the SDK turn a reply into chunks for `useChat`. The turn's own `streamText` gets it only once it is stored. */
export class UiChunks {
  readonly #onChunk: (chunk: UIMessageChunk) => void
  readonly #stream: ReadableStream<Part>
  #parts: ReadableStreamDefaultController<Part> | undefined
  /** The last part that the SDK got. */
  #last: Part | undefined
  /** How many deltas the SDK has yet to return. */
  #owed = 0
  /** The SDK's chunk for the last part, if that is a delta. Its next words copy this, since the SDK's streams cost more than all else. */
  #pattern: Words | undefined

  constructor(onChunk: (chunk: UIMessageChunk) => void) {
    this.#onChunk = onChunk
    this.#stream = new ReadableStream({ start: (controller) => void (this.#parts = controller) })
  }

  add(part: Part): void {
    if (part.type === 'raw') return
    const last = this.#last as Words
    const pattern = this.#pattern
    if (pattern !== undefined && isWords(part) && part.type === last.type && part.id === last.id)
      return this.#onChunk({ ...pattern, delta: part.delta })
    this.#last = part
    this.#pattern = undefined
    if (isWords(part)) this.#owed += 1
    this.#parts?.enqueue(part)
  }

  end(): void {
    this.#parts?.close()
  }

  /** Resolves after the last chunk. */
  async show(original: Model, { tools: offered = [] }: Request, tools: ToolSet): Promise<void> {
    const model = { ...original, supportedUrls: {}, doStream: async () => ({ stream: this.#stream }) }
    const active = Object.entries(tools).filter(([key]) => offered.some(({ name }) => name === key))
    // The turn's own call reports errors, warnings and telemetry.
    const quiet = { onError() {}, onWarning() {}, telemetry: { isEnabled: false }, maxRetries: 0 }
    const declared = Object.fromEntries(active.map(([name, tool]) => [name, declarationOf(tool)]))
    const result = streamText({ ...quiet, model, tools: declared, prompt: '-' })
    for await (const chunk of result.toUIMessageStream({ sendSources: true })) {
      // An error chunk would end the client's response, which a retry has to continue.
      if (chunk.type !== 'error') this.#onChunk(chunk)
      if (isWords(chunk) && --this.#owed === 0 && isWords(this.#last)) this.#pattern = chunk
    }
  }
}

/** The SDK returns one chunk for each such part. */
function isWords(part: Part | UIMessageChunk | undefined): part is Words {
  const isDelta = part?.type === 'text-delta' || part?.type === 'reasoning-delta'
  return isDelta && part.delta !== '' && part.providerMetadata == null
}

/** The tool without any of its callbacks. */
function declarationOf(tool: ToolSet[string]): Tool {
  const fields = Object.entries({ ...tool, needsApproval: undefined, contextSchema: undefined })
  const kept = fields.filter(([field, value]) => field === 'inputSchema' || typeof value !== 'function')
  return Object.fromEntries(kept) as Tool
}
