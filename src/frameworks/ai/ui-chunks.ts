import { streamText, type Tool, type ToolSet, type UIMessageChunk } from 'ai'
import type { Model, Part, Request } from './model-reply.ts'

type TextDelta = Extract<Part | UIMessageChunk, { type: 'text-delta' | 'reasoning-delta' }>

/**
 * Converts a model's parts to `useChat` chunks while they arrive. It runs a second `streamText` for that, because the
 * turn's own call gets the reply only once it is stored.
 */
export class UiChunks {
  readonly #onChunk: (chunk: UIMessageChunk) => void
  readonly #stream: ReadableStream<Part>
  #parts: ReadableStreamDefaultController<Part> | undefined
  /** The last part that was passed to the SDK. */
  #last: Part | undefined
  /** How many deltas were passed to the SDK and have not come back as chunks. */
  #pendingDeltas = 0
  /** The SDK's chunk for the last delta. Further deltas of that text copy it, since the SDK's streams are slow. */
  #template: TextDelta | undefined

  constructor(onChunk: (chunk: UIMessageChunk) => void) {
    this.#onChunk = onChunk
    this.#stream = new ReadableStream({ start: (controller) => void (this.#parts = controller) })
  }

  /** Takes the model's next part. A delta that continues the last text skips the SDK, and copies `#template`. */
  add(part: Part): void {
    if (part.type === 'raw') return
    const last = this.#last as TextDelta
    const template = this.#template
    if (template !== undefined && isTextDelta(part) && part.type === last.type && part.id === last.id)
      return this.#onChunk({ ...template, delta: part.delta })
    this.#last = part
    this.#template = undefined
    if (isTextDelta(part)) this.#pendingDeltas += 1
    this.#parts?.enqueue(part)
  }

  end(): void {
    this.#parts?.close()
  }

  /** Runs the conversion, and resolves after the last chunk. */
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
      if (isTextDelta(chunk) && --this.#pendingDeltas === 0 && isTextDelta(this.#last)) this.#template = chunk
    }
  }
}

/** Whether this is a plain delta, for which the SDK returns exactly one chunk. */
function isTextDelta(part: Part | UIMessageChunk | undefined): part is TextDelta {
  const isDelta = part?.type === 'text-delta' || part?.type === 'reasoning-delta'
  return isDelta && part.delta !== '' && part.providerMetadata == null
}

/** The tool without any of its callbacks. */
function declarationOf(tool: ToolSet[string]): Tool {
  const fields = Object.entries({ ...tool, needsApproval: undefined, contextSchema: undefined })
  const kept = fields.filter(([field, value]) => field === 'inputSchema' || typeof value !== 'function')
  return Object.fromEntries(kept) as Tool
}
