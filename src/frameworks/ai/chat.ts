// The HTTP side of a durable chat. It maps each request of `useChat` to a turn, which `chat-turns.ts` runs. A turn's
// id derives from its request, so a resent request joins its turn (docs/decisions/0205-a-request-names-its-turn.md).
//
// The user's Stop is a DELETE, which can overtake the POST that it is meant for. So a DELETE leaves a note in the
// store, and a POST looks for that note before and after it starts its turn (`ChatState.wasStoppedEarly`).
import type { UIMessage } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import { ownEncoder } from '../../blocks/bus/live/live-extensions.ts'
import type { LiveResponseOptions } from '../../blocks/bus/live/live-types.ts'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import type { WorkflowStatus } from '../../blocks/workflows/model/workflow-status.ts'
import { checkedName } from '../../core/block/names.ts'
import { ifError, invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { ChatEncoder, isTransient } from './chat-encoder.ts'
import type { ChatOptions, ChatRequestOptions } from './chat-options.ts'
import {
  answeredIn,
  bodyOf,
  checkedChatId,
  maxIdChars,
  problemOfLoaded,
  type Sent,
  sentIn,
} from './chat-request.ts'
import { ChatState, type Post, repeatsPrevious, shortDigest } from './chat-state.ts'
import { ChatTurns } from './chat-turns.ts'
import { checkBudget } from './durable-options.ts'
import type { CallLimits } from './stream-options.ts'

type TurnStatus = Pick<WorkflowStatus, 'id' | 'state' | 'tags'>

/** A page that reconnects gets the rest of an answer that ended less than this long ago. */
const resumeAfterEndMs = 60_000
const optionNames = [
  'answer',
  'onEnd',
  'onError',
  'budget',
  'keepFor',
  'concurrency',
  'perKey',
  'replace',
  'worker',
]

const refused = (status: number, text: string, headers = {}): Response =>
  new Response(text, { status, headers })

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
  const { answer, onEnd = () => {}, onError = () => {}, worker = true } = options ?? {}
  for (const [field, value] of Object.entries({ answer, onEnd, onError }))
    if (typeof value !== 'function') throw invalidArgument(field, typeof value, 'a function')
  if (typeof worker !== 'boolean') throw invalidArgument('worker', worker, 'true or false')
  const settings = withBudget(options as ChatOptions<UIMessage, unknown>)
  return new Chat(althing, new ChatTurns(althing, checkedName('name', name), settings))
}

/** The result of {@link openChat}. */
export class Chat<Context = undefined, Message extends UIMessage = UIMessage> {
  /** The workflow whose runs are the turns. A run's `key` is its user. */
  readonly turns: Workflow<never, void>
  readonly #althing: Althing
  readonly #runner: ChatTurns
  readonly #state: ChatState

  constructor(althing: Althing, runner: ChatTurns) {
    this.turns = runner.runs
    this.#althing = althing
    this.#runner = runner
    this.#state = new ChatState(althing, runner.runs.name, runner.keepMs)
  }

  /**
   * Answers any request of `useChat`, in any process. `POST` sends, edits, regenerates or continues a message.
   * `GET …/CHAT_ID/stream` resumes the answer, and `DELETE …/CHAT_ID/stream?message=LAST_MESSAGE_ID` stops it.
   * A malformed request gets 400 or 413, and a second, different answer to an approval gets 409.
   * @throws `invalid-argument` without a `user`, and the error of your `messages` function.
   */
  async handle(request: Request, options: ChatRequestOptions<Context, Message>): Promise<Response> {
    const arrivedMs = this.#althing.world.clock.wallMs()
    if (typeof request?.headers?.get !== 'function')
      throw invalidArgument('request', typeof request, 'a Request of the Fetch API')
    assertKnownOptions(options, ['user', 'context', 'body', 'messages'])
    const user = checkedName('user', options?.user)
    if (options.messages !== undefined && typeof options.messages !== 'function')
      throw invalidArgument('messages', typeof options.messages, 'a function that returns the conversation')
    if (!['POST', 'GET', 'DELETE'].includes(request.method))
      return refused(405, 'Use POST, GET or DELETE', { allow: 'POST, GET, DELETE' })
    let sentOrChatId: Sent | string
    try {
      sentOrChatId =
        request.method === 'POST' ? sentIn(options.body ?? (await bodyOf(request))) : chatIdIn(request)
    } catch (error) {
      if (!isAlthingError(error)) throw error
      return refused(error.code === 'too-large' ? 413 : 400, error.message)
    }
    if (typeof sentOrChatId !== 'string') return await this.#send(request, sentOrChatId, options, arrivedMs)
    const chatId = sentOrChatId
    if (request.method === 'GET') return await this.#resume(request, user, chatId)
    await this.#noteStop(this.#state.keyOf(user, chatId), new URL(request.url).searchParams.get('message'))
    await this.stop(user, chatId)
    return new Response(null, { status: 204 })
  }

  /** Stops the running turn of a chat, and waits up to 10 s for its `onEnd`. */
  async stop(user: string, chatId: string): Promise<void> {
    const key = this.#state.keyOf(checkedName('user', user), checkedChatId(chatId))
    const latest = await this.#state.latest(key)
    if (latest !== undefined) await this.#runner.stop(latest.id, 'the user stopped it')
  }

  /**
   * Stops and erases the turns of a user, or those of one chat. No `onEnd` starts afterwards, and a running one gets
   * 10 s to finish. So delete your own rows after this call.
   */
  async erase(user: string, chatId?: string): Promise<void> {
    checkedName('user', user)
    await this.#runner.eraseAll(user, chatId === undefined ? undefined : checkedChatId(chatId))
  }

  /** Lets this process's running calls finish. Other processes go on with their turns. */
  close(): Promise<void> {
    return this.#runner.close()
  }

  /** Answers a POST. It joins the turn that already answers this request, or else starts one. */
  async #send(
    request: Request,
    sent: Sent,
    options: ChatRequestOptions<Context, Message>,
    arrivedMs: number,
  ): Promise<Response> {
    const key = this.#state.keyOf(options.user, sent.chatId)
    const retryKey = request.headers.get('idempotency-key')
    const previous = await this.#state.latest(key)
    const post = { key, sent, previous, arrivedMs, digest: shortDigest([sent, retryKey]) }
    const turn = (await this.#turnToJoin(post, retryKey !== null)) ?? (await this.#startTurn(post, options))
    if (turn instanceof Response) return turn
    // A turn that follows an approval is tagged with the user's decision. Another tab may have decided otherwise.
    if (turn.tags?.[0] !== decisionTagOf(sent))
      return refused(409, 'This approval already has another answer')
    if (turn.state === 'running' && turn.id !== previous?.id) {
      await this.#state.setLatest(turn.id, post)
      // A Stop that came before `setLatest` could not find this turn, so it has only left its note.
      if (await this.#state.wasStoppedEarly(post)) await this.#runner.stop(turn.id, 'the user stopped it')
    }
    return this.#response(request, turn.id, new ChatEncoder(turn.id, sent.messages))
  }

  /** Stops the chat's previous turn, and starts the POST's own. Returns a 413 if the conversation is too large. */
  async #startTurn(
    post: Post,
    options: ChatRequestOptions<Context, Message>,
  ): Promise<TurnStatus | Response> {
    const { sent, previous } = post
    const { user, context, messages: loadMessages } = options
    const id = turnIdOf(post)
    if (previous && previous.id !== id) await this.#runner.stop(previous.id, 'the user sent another message')
    const messages = loadMessages ? await loadMessages(sent as Sent<Message>) : sent.messages
    const problem = loadMessages && problemOfLoaded(messages)
    if (problem !== undefined) return refused(413, problem)
    // A turn that was stopped early still starts, so that `onEnd` gets its question. It idles until `#send` stops it.
    const delay = (await this.#state.wasStoppedEarly(post)) ? '1m' : undefined
    const tag = decisionTagOf(sent)
    const tags = tag === undefined ? [] : [tag]
    const isNew = await this.#runner.start(id, { ...sent, messages, user, context }, { tags, delay })
    // If the turn exists, a copy of this POST has just started it in another process.
    return isNew ? { id, state: 'running', tags } : await this.turns.status(id)
  }

  /** The turn that an earlier copy of this POST has started, unless the user wants a new answer. */
  async #turnToJoin(post: Post, hasRetryKey: boolean): Promise<TurnStatus | undefined> {
    if (answeredIn(post.sent).length > 0) return await this.#statusOf(turnIdOf(post))
    const status = repeatsPrevious(post) ? await this.#statusOf(post.previous.id) : undefined
    if (status === undefined) return undefined
    // Regenerate and Retry repeat their request too. Only an idempotency key proves that it was resent.
    if (status.state !== 'running') return status.state === 'completed' && hasRetryKey ? status : undefined
    // A running turn that has shown an error is parked or about to fail, so the user's Retry gets a new one.
    const lastChunk = (await this.#runner.output(status.id).read())?.chunks.at(-1)
    return lastChunk?.type === 'error' ? undefined : status
  }

  #statusOf(id: string): Promise<WorkflowStatus | undefined> {
    return this.turns.status(id).catch(ifError('not-found'))
  }

  /** Leaves the note by which a Stop reaches a POST that it has overtaken. `messageId` is the page's last message. */
  async #noteStop(key: string, messageId: string | null): Promise<void> {
    const latest = await this.#state.latest(key)
    const status = latest && (await this.#statusOf(latest.id))
    const message = messageId?.slice(0, maxIdChars) ?? undefined
    // This Stop is for the running turn. A note would also stop a message that the user sends right after it.
    if (status?.state === 'running' && message === undefined) return
    await this.#state.noteStop(key, latest, message)
  }

  /** Answers a page that has reloaded: it streams the latest turn from its start, or sends 204 if there is none. */
  async #resume(request: Request, user: string, chatId: string): Promise<Response> {
    const latest = await this.#state.latest(this.#state.keyOf(user, chatId))
    const status = latest && (await this.#statusOf(latest.id))
    const sinceEndMs = status?.endMs === undefined ? 0 : this.#althing.world.clock.wallMs() - status.endMs
    if (latest === undefined || status === undefined || sinceEndMs >= resumeAfterEndMs)
      return new Response(null, { status: 204 })
    const messages = latest.continues ? (await this.#runner.request(latest.id)).messages : []
    const { chunks = [] } = (await this.#runner.output(latest.id).read()) ?? {}
    // Earlier transient parts are not sent, except a final `data-retry`: the page must learn of a pending retry.
    const isRetrying = chunks.at(-1)?.type === 'data-retry'
    const skipped = chunks.filter(isTransient).length - (isRetrying ? 1 : 0)
    return this.#response(request, latest.id, new ChatEncoder(latest.id, messages, { skipped }))
  }

  #response(request: Request, id: string, encoder: ChatEncoder): Response {
    return this.#runner.output(id).response(request, { [ownEncoder]: encoder } as LiveResponseOptions)
  }
}

/** Names a POST's turn. One that decides approvals is named by their ids, so two tabs cannot run a tool twice. */
function turnIdOf({ key, sent, previous, digest }: Post): string {
  const approvalIds = answeredIn(sent).map(({ id }) => id)
  return shortDigest([key, approvalIds.length > 0 ? approvalIds.sort() : [digest, previous?.id]])
}

/** Identifies the user's answers to approvals, if the request has any. */
function decisionTagOf(sent: Sent): string | undefined {
  const answers = answeredIn(sent)
  return answers.length === 0 ? undefined : `answers:${shortDigest(answers)}`
}

function chatIdIn({ url }: Request): string {
  const [, segment] = /\/([^/]+)\/stream\/?$/.exec(new URL(url).pathname) ?? []
  try {
    return checkedChatId(decodeURIComponent(segment ?? ''))
  } catch {
    throw invalidArgument('path', new URL(url).pathname, "one that ends with the chat's id and /stream")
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
