// What a page has, and the saved messages do not: its unsent changes, its errors, and the tools that it has run.
import type { UIMessage } from 'ai'
import type { ChatNews } from '../conversation.ts'
import type { FollowedChat } from './followed-chat.ts'

/**
 * Keeps what only the page has: a message whose request has failed, or its answers to some of the open tool calls.
 * `stored` has the ids of the messages that the server has ever had. If one of those is gone, an edit has replaced it.
 */
export function withUnsent<Message extends UIMessage>(
  messages: Message[],
  chat: FollowedChat<Message>,
  { running }: ChatNews<Message>,
  stored: ReadonlySet<string>,
): Message[] {
  const last = chat.messages.at(-1)
  if (last === undefined || running !== undefined) return messages
  if (last.role === 'user')
    return chat.status === 'error' && !stored.has(last.id) ? [...messages, last] : messages
  const saved = messages.at(-1)
  if (saved?.id !== last.id) return messages
  const own = (part: Message['parts'][number]) => {
    const isOpen =
      'toolCallId' in part && (part.state === 'approval-requested' || part.state === 'input-available')
    const mine = isOpen
      ? last.parts.findLast((each) => 'toolCallId' in each && each.toolCallId === part.toolCallId)
      : part
    return mine !== undefined && 'state' in mine && /^(approval-responded|output-)/.test(mine.state ?? '')
      ? mine
      : part
  }
  return [...messages.slice(0, -1), { ...saved, parts: saved.parts.map(own) }]
}

/** `fetch` reports a lost connection as a `TypeError`. A failed turn or a refused message is no reason to resume. */
export function isCut(error: (Error & { readonly statusCode?: number }) | undefined): boolean {
  if (error === undefined) return false
  return (
    error instanceof TypeError ||
    (error.statusCode ?? 0) >= 500 ||
    error.message.endsWith('resume the stream')
  )
}

/** Knows which turn's error a page shows. Each resume of that turn would call the page's `onError` again. */
export class ShownErrors {
  /** The turn whose stream the page has read last, as far as that is known. */
  #read: string | undefined
  #shown: { readonly error: Error; readonly turn: string | undefined } | undefined
  /** The turn that the last news had as failed. If it runs again, it was resumed. */
  #failed: string | undefined

  reads(turn: string | undefined): void {
    this.#read = turn
  }

  /** Whether the page's error is that of the running or failed turn. A refused request has a `statusCode`. */
  has(
    error: (Error & { readonly statusCode?: number }) | undefined,
    { running, failed }: ChatNews<unknown>,
  ): boolean {
    const isResumed = running !== undefined && running === this.#failed
    const read = this.#read
    this.#read = undefined
    this.#failed = failed
    if (error === undefined || isCut(error) || error.statusCode !== undefined) return false
    // The page's own turn may have failed before any news of it came.
    if (this.#shown?.error !== error) this.#shown = { error, turn: read ?? failed }
    return !isResumed && this.#shown.turn !== undefined && this.#shown.turn === (running ?? failed)
  }
}

/** `useChat` looks idle until a resumed stream has begun. A message sent meanwhile would mix with that stream. */
export function markBusy(chat: object): void {
  ;(chat as Internals).setStatus?.({ status: 'submitted' })
}

/** A page may follow one `Chat` several times, as under React's strict mode. */
const loadedByChat = new WeakMap<object, Set<string>>()

/** `useChat` calls `onToolCall` only for what it streams. This calls it for the open calls that a page has loaded. */
export class LoadedCalls<Message extends UIMessage> {
  readonly #chat: FollowedChat<Message>
  readonly #loaded: Set<string>

  constructor(chat: FollowedChat<Message>) {
    const initial = chat.status === 'ready' ? callsOf(chat.messages).keys() : []
    this.#chat = chat
    this.#loaded = loadedByChat.get(chat) ?? new Set(initial)
    loadedByChat.set(chat, this.#loaded)
  }

  /** Shows the messages. A running turn is streamed next, with all its calls. */
  show(messages: Message[], { running, answer }: ChatNews<Message>): void {
    const known = callsOf(this.#chat.messages)
    this.#chat.messages = messages
    for (const [key, part] of callsOf(messages)) {
      if (!known.has(key)) this.#loaded.add(key)
      if (messages.at(-1)?.id !== answer || !this.#loaded.delete(key)) continue
      if (part.state === 'input-available' && part.providerExecuted !== true) void this.#announce(part)
    }
    if (running !== undefined) this.#loaded.clear()
  }

  async #announce(part: Call): Promise<void> {
    const { onToolCall, onError } = this.#chat as Internals
    const { toolCallId, input } = part
    const tool =
      'toolName' in part
        ? { toolName: part.toolName, dynamic: true }
        : { toolName: part.type.slice('tool-'.length) }
    try {
      await onToolCall?.({ toolCall: { type: 'tool-input-available', toolCallId, input, ...tool } })
    } catch (error) {
      onError?.(error)
    }
  }
}

type Call = Extract<UIMessage['parts'][number], { toolCallId: string }>

/** Members of the SDK's `Chat` that its type does not show. */
interface Internals {
  setStatus?(state: { readonly status: string }): void
  readonly onToolCall?: (event: { readonly toolCall: object }) => unknown
  readonly onError?: (error: unknown) => void
}

/** The calls of the last message whose input is complete. */
function callsOf(messages: readonly UIMessage[]): Map<string, Call> {
  const { id, parts = [] } = messages.at(-1) ?? {}
  const calls = parts
    .filter((part) => 'toolCallId' in part)
    .filter(({ state }) => state !== 'input-streaming')
  return new Map(calls.map((call) => [`${id} ${call.toolCallId}`, call]))
}
