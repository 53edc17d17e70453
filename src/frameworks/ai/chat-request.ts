// Parses the requests of `useChat`, and stores their messages so that any process can run the turn.
import type { UIMessage } from 'ai'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { ChatRequest } from './chat-options.ts'
import { continuedBy } from './ui-message.ts'

export type Sent<Message extends UIMessage = UIMessage> = Pick<
  ChatRequest<Message>,
  'chatId' | 'messages' | 'body'
>

/** The input of a turn's workflow. `messages` is JSON text, or the number of streams that hold a longer text. */
export interface TurnInput extends Omit<ChatRequest<UIMessage, unknown>, 'messages'> {
  readonly messages: string | number
  /** The request's W3C `traceparent`. */
  readonly trace?: string | undefined
}

const maxRequestBytes = 64 * 1024 * 1024
export const maxIdChars = 200
/** A long text is written in slices, each one chunk of a stream. `slicesPerStream` slices fit a stream or an input. */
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

/** Checks the body of a POST from `useChat`. */
export function sentIn(given: unknown): Sent {
  const fields: Record<string, unknown> = isObject(given) ? given : {}
  const { id, message, messages = [message], ...body } = fields
  assertMessages(messages)
  return { chatId: checkedChatId(id), messages, body }
}

/** Checks the result of the application's `messages`. Throws if it is malformed, and returns a text if too large. */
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
  if (Array.isArray(messages) && messages.length > 0 && messages.every(isMessage)) return
  throw invalidArgument('messages', typeof messages, 'a list of messages, each with an id, a role and parts')
}

/** The approvals that this request answers. */
export function answeredIn({ messages }: Sent): { readonly id: string; readonly approved: boolean }[] {
  return (continuedBy(messages)?.parts ?? []).flatMap((part) =>
    'approval' in part && part.state === 'approval-responded' && isObject(part.approval)
      ? { id: part.approval.id, approved: part.approval.approved }
      : [],
  )
}

/** Returns the messages as JSON. A few photos exceed a run's input, so a long text goes to live streams instead. */
export async function storeMessages(
  messages: UIMessage[],
  streamAt: (index: number) => LiveStream,
): Promise<TurnInput['messages']> {
  const text = JSON.stringify(messages)
  const streamChars = sliceChars * slicesPerStream
  if (text.length <= streamChars) return text
  const count = Math.ceil(text.length / streamChars)
  for (let index = 0; index < count; index++) {
    const live = streamAt(index)
    const end = Math.min(text.length, (index + 1) * streamChars)
    // A repeated request must not replace what its turn is reading.
    if ((await live.read())?.state === 'ended') continue
    await live.produce({}, ({ write }) => {
      for (let from = index * streamChars; from < end; from += sliceChars)
        write(text.slice(from, from + sliceChars))
    })
  }
  return count
}

/** Restores the request from a turn's input. It is the inverse of `storeMessages`. */
export async function requestOf(
  input: TurnInput,
  streamAt: (index: number) => LiveStream,
): Promise<ChatRequest<UIMessage, unknown>> {
  const { messages, user, chatId, body, context } = input
  let text = typeof messages === 'string' ? messages : ''
  for (let index = 0; typeof messages === 'number' && index < messages; index++) {
    const stored = await streamAt(index).read()
    if (stored?.state !== 'ended' || stored.error !== undefined)
      throw refusal('not-found', "the messages of this turn have expired; raise the chat's keepFor")
    text += stored.chunks.join('')
  }
  return { user, chatId, body, context, messages: JSON.parse(text) as UIMessage[] }
}
