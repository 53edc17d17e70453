// Converts between a message of `useChat` and its chunks.
import {
  createUIMessageStream,
  getToolName,
  isToolUIPart,
  type UIMessage,
  type UIMessageChunk as Chunk,
} from 'ai'
import { joined } from './shown-chunks.ts'

type Part = UIMessage['parts'][number]
export type ToolPart = Extract<Part, { toolCallId: string }>

export const stoppedText = 'The call was stopped. It may have taken effect.'

/** The assistant's message that a turn continues, as after an approval or a tool that runs in the browser. */
export function continuedBy(messages: readonly UIMessage[] = []): UIMessage | undefined {
  const last = messages.at(-1)
  return last?.role === 'assistant' ? last : undefined
}

/** The message that the page has after these chunks. The SDK builds it. */
export async function messageOf(
  chunks: readonly Chunk[],
  messages: readonly UIMessage[] | undefined,
  id: string,
): Promise<UIMessage> {
  const merged: Chunk[] = []
  for (const chunk of chunks) {
    const both = merged.length === 0 ? undefined : joined(merged.at(-1) as Chunk, chunk)
    if (both !== undefined) merged.pop()
    if (chunk.type !== 'error') merged.push(both ?? chunk)
  }
  let message: UIMessage | undefined
  await createUIMessageStream({
    originalMessages: messages?.slice(-1),
    generateId: () => id,
    // The SDK changes a data part in place.
    execute: ({ writer }) => merged.forEach((chunk) => writer.write({ ...chunk })),
    onEnd: ({ responseMessage }) => void (message = responseMessage),
  }).pipeTo(new WritableStream())
  return JSON.parse(JSON.stringify(message)) as UIMessage
}

/**
 * Tracks the tool calls that need a result if their turn is stopped. The SDK refuses an answered approval without one,
 * and would give the model a sub-agent's unfinished message as its result.
 */
export class OpenApprovals {
  readonly #calls = new Map<string, { readonly toolCallId: string; approved?: boolean }>()

  constructor(messages: readonly UIMessage[], chunks: readonly Chunk[] = []) {
    for (const part of continuedBy(messages)?.parts.filter(isToolUIPart) ?? [])
      if (part.state === 'approval-responded' && part.approval !== undefined)
        this.#calls.set(part.approval.id, { toolCallId: part.toolCallId, approved: part.approval.approved })
    for (const chunk of chunks) this.see(chunk)
  }

  see(chunk: Chunk): void {
    if (chunk.type === 'tool-approval-request')
      this.#calls.set(chunk.approvalId, { toolCallId: chunk.toolCallId })
    if (chunk.type === 'tool-approval-response')
      Object.assign(this.#calls.get(chunk.approvalId) ?? {}, { approved: chunk.approved })
    const isPreliminary = 'preliminary' in chunk && chunk.preliminary === true
    if (chunk.type.startsWith('tool-output-') && 'toolCallId' in chunk && !isPreliminary)
      for (const [id, { toolCallId }] of this.#calls)
        if (toolCallId === chunk.toolCallId) this.#calls.delete(id)
    if (chunk.type === 'tool-output-available' && chunk.preliminary === true && isMessage(chunk.output))
      this.#calls.set(chunk.toolCallId, { toolCallId: chunk.toolCallId, approved: true })
  }

  /** Whether an approved call still lacks its result. */
  get isRunning(): boolean {
    return this.#calls.size > 0 && this.#calls.values().some(({ approved }) => approved === true)
  }

  /** The chunks that give these calls a result when their turn is stopped. */
  closing(): Chunk[] {
    return [...this.#calls.values()].flatMap(({ toolCallId, approved }): Chunk[] => {
      if (approved === undefined) return []
      if (approved) return [{ type: 'tool-output-error', toolCallId, errorText: stoppedText }]
      return [{ type: 'tool-output-denied', toolCallId }]
    })
  }
}

function isMessage(output: unknown): boolean {
  const { role, parts } = Object(output) as Partial<UIMessage>
  return role === 'assistant' && Array.isArray(parts)
}

/** Gives a result to such calls before the last message. No turn can run them any more, as after a refused approval. */
export function withClosedApprovals(messages: readonly UIMessage[]): UIMessage[] {
  return messages.map((message, at) => (at < messages.length - 1 ? withClosedCalls(message) : message))
}

export function withClosedCalls(message: UIMessage): UIMessage {
  const isOpen = (part: Part): part is ToolPart => isToolUIPart(part) && part.state === 'approval-responded'
  const closed = (part: Part): Part => {
    if (!isOpen(part)) return part
    const result = part.approval?.approved
      ? { state: 'output-error', errorText: stoppedText }
      : { state: 'output-denied' }
    return { ...part, ...result } as Part
  }
  return message.parts.some(isOpen) ? { ...message, parts: message.parts.map(closed) } : message
}

/** Converts a message to chunks. A page that resumes starts empty, so it needs the parts that the turn continues. */
export function chunksOf({ id, metadata, parts }: UIMessage): Chunk[] {
  return [{ type: 'start', messageId: id, messageMetadata: metadata }, ...parts.flatMap(chunksOfPart)]
}

function chunksOfPart(part: Part, index: number): Chunk[] {
  if (isToolUIPart(part)) return chunksOfTool(part)
  if (part.type === 'step-start') return [{ type: 'start-step' }]
  if (part.type !== 'text' && part.type !== 'reasoning') return [part as Chunk]
  const { type, text, state: _, ...fields } = part
  const id = ('id' in part && part.id) || `earlier-${index}`
  return [
    { type: `${type}-start`, id },
    { type: `${type}-delta`, id, delta: text },
    { ...fields, type: `${type}-end`, id },
  ]
}

function chunksOfTool(part: ToolPart): Chunk[] {
  const { toolCallId, input, approval, providerExecuted, title, toolMetadata, state } = part
  const dynamic = part.type === 'dynamic-tool' || undefined
  const shared = { toolCallId, providerExecuted, toolMetadata, dynamic }
  const call = { ...shared, title, toolName: getToolName(part), providerMetadata: part.callProviderMetadata }
  const resultMetadata = 'resultProviderMetadata' in part ? part.resultProviderMetadata : undefined
  const result = { ...shared, providerMetadata: resultMetadata }
  // A finished call must not get `tool-input-available`, on which the page would run its own tool again. So its input
  // comes in a `tool-input-error`, which the result below replaces.
  const chunks: Chunk[] =
    state === 'output-available' || state === 'output-error'
      ? [
          { type: 'tool-input-start', ...call },
          { type: 'tool-input-error', ...shared, toolName: call.toolName, input, errorText: '' },
        ]
      : [{ type: 'tool-input-available', ...call, input }]
  if (approval !== undefined) {
    const { id: approvalId, approved, reason, requestReason, descriptor, ...rest } = approval
    const request = { toolCallId, approvalId, approvalDescriptor: descriptor, reason: requestReason }
    chunks.push({ ...rest, type: 'tool-approval-request', ...request })
    if (approved !== undefined) chunks.push({ type: 'tool-approval-response', approvalId, approved, reason })
  }
  if (state === 'output-available')
    chunks.push({ type: 'tool-output-available', ...result, output: part.output ?? null })
  if (state === 'output-error')
    chunks.push({ type: 'tool-output-error', ...result, errorText: part.errorText })
  if (state === 'output-denied') chunks.push({ type: 'tool-output-denied', toolCallId })
  return chunks
}
