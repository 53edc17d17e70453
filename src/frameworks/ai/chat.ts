// The public face of a durable chat. It maps each request of `useChat`, and each message of the server, to a turn.
//
//     chat-posts -> chat-order (turn-list, chat-state) -> chat-turns -> chat-saves
import type { UIMessage } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import { checkedKey } from '../../core/block/idempotency-key.ts'
import { checkedName } from '../../core/block/names.ts'
import {
  type AlthingError,
  checkFunction,
  invalidArgument,
  isAlthingError,
} from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { eraseChats } from './chat-erasure.ts'
import type { ChatOptions, ChatRequestOptions, NewMessage, SendOptions } from './chat-options.ts'
import type { ChatParts } from './chat-parts.ts'
import { ChatPosts, isRefusal } from './chat-posts.ts'
import { bodyOf, checkedChatId, checkedWhenBusy, maxMessageIdChars, sentIn } from './chat-request.ts'
import { answerResponse, newsResponse, resumedResponse } from './chat-responses.ts'
import { checkBudget } from './durable-options.ts'
import { openParts } from './open-parts.ts'
import type { CallLimits } from './stream-options.ts'
import { currentOf } from './turn-list.ts'

const callbackNames = ['onEnd', 'onError', 'onMessage', 'loadMessages'] as const
const optionNames = [
  'answer',
  ...callbackNames,
  'whenBusy',
  'budget',
  'keepFor',
  'concurrency',
  'perKey',
  'replace',
  'worker',
]
const statusByCode: Readonly<Record<string, number>> = { 'too-large': 413, conflict: 409, overloaded: 429 }

const refused = ({ code, message }: AlthingError): Response =>
  new Response(message, { status: statusByCode[code] ?? 400 })

/**
 * Serves the AI SDK's `useChat` with durable turns, and runs them in this process. Each turn is a run of the
 * workflow `name`.
 * @throws `invalid-argument` if the name or an option is invalid.
 *
 * @example
 * ```ts
 * import { convertToModelMessages, type LanguageModel, streamText } from 'ai'
 * import { openChat } from 'althing/ai'
 * declare const model: LanguageModel
 * const chat = openChat(althing, 'chat', {
 *   answer: async ({ messages, durable }) =>
 *     streamText({ ...durable({ model }), messages: await convertToModelMessages(messages) }).toUIMessageStream(),
 * })
 * const route = (request: Request) => chat.handle(request, { user: 'ada' })
 * ```
 */
export function openChat<Message extends UIMessage = UIMessage, Context = undefined>(
  althing: Althing,
  name: string,
  options: ChatOptions<Message, Context>,
): Chat<Context, Message> {
  if (typeof althing?.workflows?.open !== 'function')
    throw invalidArgument('althing', typeof althing, 'the result of open()')
  assertKnownOptions(options, optionNames)
  const { answer, onEnd, onMessage, loadMessages, whenBusy = 'stop', worker = true } = options
  checkFunction('answer', answer)
  for (const field of callbackNames) if (options[field] !== undefined) checkFunction(field, options[field])
  if (typeof worker !== 'boolean') throw invalidArgument('worker', worker, 'true or false')
  if ((loadMessages ?? onMessage) !== undefined)
    for (const [field, value] of Object.entries({ loadMessages, onMessage, onEnd }))
      if (value === undefined)
        throw invalidArgument(field, value, 'a function: loadMessages, onMessage and onEnd go together')
  checkedWhenBusy(whenBusy, loadMessages !== undefined)
  const settings = withBudget(options as unknown as ChatOptions<UIMessage, unknown>)
  return new Chat(openParts(althing, checkedName('name', name), settings))
}

/** The result of {@link openChat}. */
export class Chat<Context = undefined, Message extends UIMessage = UIMessage> {
  /** The workflow whose runs are the turns. A run's `key` is its user. */
  readonly turns: Workflow<never, void>
  readonly #parts: ChatParts
  readonly #posts: ChatPosts

  /** @internal */
  constructor(parts: ChatParts) {
    this.turns = parts.runs as Workflow<never> as Workflow<never, void>
    this.#parts = parts
    this.#posts = new ChatPosts(parts)
  }

  /**
   * Answers any request of `useChat` or `followChat`, in any process. `POST` sends, edits, regenerates or continues a
   * message. `GET …/CHAT_ID/stream` resumes the answer, and `DELETE …/CHAT_ID/stream?message=LAST_MESSAGE_ID` stops it.
   * A malformed request gets 400 or 413. An approval that is outdated, or that has another answer, gets 409.
   * @throws `invalid-argument` without a `user`, and the error of your `messages` function.
   */
  async handle(request: Request, options: ChatRequestOptions<Context, Message>): Promise<Response> {
    const parts = this.#parts
    if (typeof request?.headers?.get !== 'function')
      throw invalidArgument('request', typeof request, 'a Request of the Fetch API')
    assertKnownOptions(options, ['user', 'context', 'body', 'messages'])
    const user = checkedName('user', options.user)
    if (options.messages !== undefined && typeof options.messages !== 'function')
      throw invalidArgument('messages', typeof options.messages, 'a function that returns the conversation')
    if (options.messages !== undefined && parts.options.loadMessages !== undefined)
      throw invalidArgument('messages', 'function', 'none, since the chat has loadMessages and onMessage')
    if (request.method === 'POST') return await this.#post(request, options)
    if (request.method !== 'GET' && request.method !== 'DELETE')
      return new Response('Use POST, GET or DELETE', { status: 405, headers: { allow: 'POST, GET, DELETE' } })
    const { pathname, searchParams } = new URL(request.url)
    const chatId = chatIdIn(pathname)
    if (chatId === undefined)
      return refused(
        invalidArgument('path', pathname.slice(0, 300), "one that ends with the chat's id and /stream"),
      )
    const key = parts.state.keyOf({ user, chatId })
    if (request.method === 'GET') {
      const after = searchParams.get('after')
      return await (after === null
        ? resumedResponse(parts, request, key)
        : newsResponse(parts, request, key, after))
    }
    await this.#noteStop(key, searchParams.get('message')?.slice(0, maxMessageIdChars))
    await parts.order.stop(key)
    return new Response(null, { status: 204 })
  }

  /**
   * Sends a message from the server, such as a reminder or the report of a background agent. It gets a turn like a
   * user's message, and pages that use `followChat` show it. Once this resolves, the message survives a crash.
   * @throws `invalid-argument` unless the chat has `loadMessages`, and `overloaded` if 100 turns are waiting.
   *
   * @example
   * ```ts
   * import type { Chat } from 'althing/ai'
   * declare const chat: Chat
   * await chat.send('ada', 'chat-1', 'Remind the user of the meeting.', { key: 'meeting-42' })
   * ```
   */
  async send(
    user: string,
    chatId: string,
    message: string | NewMessage<Message>,
    options: SendOptions<Context> = {},
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    assertKnownOptions(options, ['key', 'whenBusy', 'context'])
    const { key, whenBusy = 'queue', context } = options
    if (this.#parts.options.loadMessages === undefined)
      throw invalidArgument('loadMessages', undefined, 'an option of openChat: send needs the conversation')
    checkedWhenBusy(whenBusy, true)
    const id = this.#posts.idFor(
      checkedName('user', user),
      checkedChatId(chatId),
      key === undefined ? key : checkedKey('key', key),
    )
    const fields = typeof message === 'string' ? { parts: [{ type: 'text', text: message }] } : message
    const sent = await sentIn({ id: chatId, message: { role: 'user', ...fields, id: id.slice(0, 16) } })
    const { role } = sent.messages[0] as UIMessage
    if (role !== 'user') throw invalidArgument('role', role, "'user': the assistant's turn answers it")
    return await this.#posts.send({ ...sent, user, context }, whenBusy, id)
  }

  /** Stops the running turn of a chat and the user's waiting ones. It waits up to 5 s for their saves. */
  async stop(user: string, chatId: string): Promise<void> {
    const { state, order } = this.#parts
    await order.stop(state.keyOf({ user: checkedName('user', user), chatId: checkedChatId(chatId) }))
  }

  /**
   * Stops and erases the turns of a user, or those of one chat, with their background work. No save starts afterwards,
   * and a running one gets 10 s to finish. So delete your own rows after this call.
   */
  async erase(user: string, chatId?: string): Promise<void> {
    await eraseChats(
      this.#parts,
      checkedName('user', user),
      chatId === undefined ? undefined : checkedChatId(chatId),
    )
  }

  /** Lets this process's running calls finish. Other processes go on with their turns. */
  close(): Promise<void> {
    return this.#parts.close()
  }

  async #post(request: Request, options: ChatRequestOptions<Context, Message>): Promise<Response> {
    const parts = this.#parts
    const arrivedMs = parts.althing.world.clock.wallMs()
    const { user, context } = options
    const read = async () => {
      const sent = await sentIn(options.body ?? (await bodyOf(request)))
      const { whenBusy = parts.options.whenBusy ?? 'stop' } = sent.body
      return { sent, whenBusy: checkedWhenBusy(whenBusy, parts.options.loadMessages !== undefined) }
    }
    const checked = await read().catch((error: unknown) =>
      isAlthingError(error) ? refused(error) : Promise.reject(error),
    )
    if (checked instanceof Response) return checked
    const { sent, whenBusy } = checked
    const retryKey = request.headers.get('idempotency-key')
    const isAsync = request.headers.get('prefer') === 'respond-async'
    const conversationOf = options.messages as ChatRequestOptions['messages']
    try {
      const posted = await this.#posts.post({
        request: { ...sent, user, context },
        whenBusy,
        retryKey,
        isAsync,
        arrivedMs,
        conversationOf,
      })
      // A page that follows the chat gets the answer that way.
      if (isAsync) return new Response(null, { status: 202 })
      return answerResponse(parts, request, posted, sent.messages)
    } catch (error) {
      if (isRefusal(error)) return refused(error as AlthingError)
      throw error
    }
  }

  /** Leaves the note by which a Stop reaches a POST that it has overtaken. `message` is the page's last one. */
  async #noteStop(key: string, message: string | undefined): Promise<void> {
    const { state, althing } = this.#parts
    const current = currentOf((await state.read(key)).list)
    // This Stop is for the running turn. A note would also stop a message that the user sends right after it.
    if (current?.state === 'running' && message === undefined) return
    await state.noteStop(key, { after: current?.id, atMs: althing.world.clock.wallMs(), message })
  }
}

function chatIdIn(pathname: string): string | undefined {
  const [, segment = ''] = /\/([^/]+)\/stream\/?$/.exec(pathname) ?? []
  try {
    return checkedChatId(decodeURIComponent(segment))
  } catch {
    return undefined
  }
}

/** Makes the chat's budget the default of each call. */
function withBudget(options: ChatOptions<UIMessage, unknown>): typeof options {
  const { answer, budget } = options
  checkBudget(budget)
  if (budget === undefined) return options
  const answerWithBudget: typeof answer = (turn) => {
    const durable = (settings: object, limits?: CallLimits) =>
      turn.durable(settings as never, { ...limits, budget: limits?.budget ?? budget }) as never
    return answer({ ...turn, durable })
  }
  return { ...options, answer: answerWithBudget }
}
