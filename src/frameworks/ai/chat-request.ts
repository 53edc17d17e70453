// Reads the requests of `useChat`, and keeps them for their turns.
import type { UIMessage } from 'ai'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { ChatRequest } from './chat-options.ts'
import { continuedBy } from './ui-message.ts'

export type Sent<Message extends UIMessage = UIMessage> = Pick<
  ChatRequest<Message>,
  'chatId' | 'messages' | 'body'
>

/** The input of a turn's run. The messages are JSON text, unless they are in so many streams of their own. */
export interface TurnInput extends Omit<ChatRequest<UIMessage, unknown>, 'messages'> {
  readonly messages: string | number
  /** The span of the request. */
  readonly trace?: string | undefined
}

const maxRequestBytes = 64 * 1024 * 1024
export const maxIdChars = 200
/** At three bytes for a character, a slice fits in a chunk, and these slices fit in a stream or an input. */
const sliceChars = 512 * 1024
const slicesPerStream = 8

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null

export async function bodyOf(request: Request): Promise<unknown> {
  const pieces: Uint8Array[] = []
  let bytes = 0
  for await (const piece of request.body ?? []) {
    pieces.push(piece)
    if ((bytes += piece.length) > maxRequestBytes)
      throw refusal('too-large', `the request's body may have at most ${maxRequestBytes} bytes`)
  }
  try {
    return JSON.parse(Buffer.concat(pieces).toString())
  } catch {
    throw refusal('invalid-argument', "the request's body is not JSON")
  }
}

export function checkedChatId(id: unknown): string {
  if (typeof id === 'string' && id !== '' && id.length <= maxIdChars) return id
  throw invalidArgument('id', typeof id, `the chat's id, of 1 to ${maxIdChars} characters`)
}

export function sentIn(given: unknown): Sent {
  const {
    id,
    message,
    messages = [message],
    ...body
  } = isObject(given) ? given : ({} as Record<string, unknown>)
  assertMessages(messages)
  return { chatId: checkedChatId(id), messages, body }
}

/** Throws if the application's `messages` has returned something else. Returns why they are too large, if they are. */
export function problemOfLoaded(messages: unknown): string | undefined {
  assertMessages(messages)
  if (Buffer.byteLength(JSON.stringify(messages)) <= maxRequestBytes) return undefined
  return `the conversation may have at most ${maxRequestBytes} bytes; leave out old attachments, or link to them`
}

function assertMessages(messages: unknown): asserts messages is UIMessage[] {
  const isPart = (part: unknown): boolean => isObject(part) && typeof part['type'] === 'string'
  const isMessage = (each: unknown): boolean =>
    isObject(each) &&
    typeof each['id'] === 'string' &&
    typeof each['role'] === 'string' &&
    Array.isArray(each['parts']) &&
    each['parts'].every(isPart)
  if (!Array.isArray(messages) || messages.length === 0 || !messages.every(isMessage))
    throw invalidArgument(
      'messages',
      typeof messages,
      'a list of messages, each with an id, a role and parts',
    )
}

/** The approvals that this request answers. */
export function answeredIn({ messages }: Sent): { readonly id: string; readonly approved: boolean }[] {
  return (continuedBy(messages)?.parts ?? []).flatMap((part) =>
    'approval' in part && part.state === 'approval-responded' && isObject(part.approval)
      ? { id: part.approval.id, approved: part.approval.approved }
      : [],
  )
}

/** A few photos are more than a run's input can hold. */
export async function storeMessages(
  messages: UIMessage[],
  streamAt: (at: number) => LiveStream,
): Promise<TurnInput['messages']> {
  const text = JSON.stringify(messages)
  const streamChars = sliceChars * slicesPerStream
  if (text.length <= streamChars) return text
  const count = Math.ceil(text.length / streamChars)
  for (let at = 0; at < count; at++) {
    const live = streamAt(at)
    const end = Math.min(text.length, (at + 1) * streamChars)
    // A repeated request must not replace what its turn is reading.
    if ((await live.read())?.state === 'ended') continue
    await live.produce({}, ({ write }) => {
      for (let from = at * streamChars; from < end; from += sliceChars)
        write(text.slice(from, from + sliceChars))
    })
  }
  return count
}

export async function requestOf(
  input: TurnInput,
  streamAt: (at: number) => LiveStream,
): Promise<ChatRequest<UIMessage, unknown>> {
  const { messages, user, chatId, body, context } = input
  let text = typeof messages === 'string' ? messages : ''
  for (let at = 0; typeof messages === 'number' && at < messages; at++) {
    const stored = await streamAt(at).read()
    if (stored?.state !== 'ended' || stored.error !== undefined)
      throw refusal('not-found', "the messages of this turn have expired; raise the chat's keepFor")
    text += stored.chunks.join('')
  }
  return { user, chatId, body, context, messages: JSON.parse(text) as UIMessage[] }
}
