// The HTTP side of a durable chat. It maps each request of `useChat` to a turn, which `chat-turns.ts` runs. A turn's
// id derives from its request, so a resent request joins its turn (docs/decisions/0205-a-request-names-its-turn.md).
import type { UIMessage } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import { ownEncoder } from '../../blocks/bus/live/live-extensions.ts'
import type { LiveResponseOptions } from '../../blocks/bus/live/live-types.ts'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import type { WorkflowStatus } from '../../blocks/workflows/model/workflow-status.ts'
import { checkedName } from '../../core/block/names.ts'
import { ifError, invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { activeTrace } from '../agents/active-trace.ts'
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
import { ChatState, type Post, shortDigest } from './chat-state.ts'
import { ChatTurns } from './chat-turns.ts'
import { checkBudget } from './durable-options.ts'
import type { CallLimits } from './stream-options.ts'

type NewTurn = ReturnType<typeof turnFor>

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
  return new Chat(
    althing,
    new ChatTurns(althing, checkedName('name', name), withBudget(options as ChatOptions<UIMessage, unknown>)),
  )
}

/** The result of {@link openChat}. */
export class Chat<Context = undefined, Message extends UIMessage = UIMessage> {
  /** The workflow whose runs are the turns. A run's `key` is its user. */
  readonly turns: Workflow<never, void>
  readonly #althing: Althing
  readonly #runner: ChatTurns
  readonly #state: ChatState

  constructor(althing: Althing, turns: ChatTurns) {
    this.turns = turns.runs
    this.#althing = althing
    this.#runner = turns
    this.#state = new ChatState(althing, turns.runs.name, turns.keepMs)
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
    if (request.method === 'GET') return await this.#resume(request, user, sentOrChatId)
    await this.#noteStop(
      this.#state.keyOf(user, sentOrChatId),
      new URL(request.url).searchParams.get('message'),
    )
    await this.stop(user, sentOrChatId)
    return new Response(null, { status: 204 })
  }

  /** Stops the running turn of a chat, and waits up to 10 s for its `onEnd`. */
  async stop(user: string, chatId: string): Promise<void> {
    const latest = await this.#state.latest(
      this.#state.keyOf(checkedName('user', user), checkedChatId(chatId)),
    )
    if (latest !== undefined) await this.#runner.stop(latest.id, 'the user stopped it')
  }

  /**
   * Stops and erases the turns of a user, or those of one chat. No `onEnd` starts afterwards, and a running one gets
   * 10 s to finish. So delete your own rows after this call.
   */
  async erase(user: string, chatId?: string): Promise<void> {
    await this.#runner.eraseAll(
      checkedName('user', user),
      chatId === undefined ? chatId : checkedChatId(chatId),
    )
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
    const latest = await this.#state.latest(key)
    const post = { key, sent, latest, arrivedMs, digest: shortDigest([sent, retryKey]) }
    const newTurn = turnFor(post)
    let existing = await this.#turnToJoin(post, newTurn, retryKey !== null)
    const id = existing?.id ?? newTurn.id
    if (existing === undefined) {
      if (latest !== undefined && latest.id !== id)
        await this.#runner.stop(latest.id, 'the user sent another message')
      const { user, context, messages: load } = options
      const messages = load ? await load(sent as Sent<Message>) : sent.messages
      const problem = load && problemOfLoaded(messages)
      if (problem !== undefined) return refused(413, problem)
      // A stopped turn still starts, so that `onEnd` gets its question. The delay keeps it idle until the stop below.
      const delay = (await this.#state.wasStoppedEarly(post)) ? '1m' : undefined
      const start = { trace: activeTrace(), tags: newTurn.decisionTags, delay } as const
      const isNew = await this.#runner.start(id, { ...sent, messages, user, context }, start)
      if (!isNew) existing = await this.turns.status(id)
    }
    // A turn that follows an approval has the user's decision as its tag, so another decision shows here.
    if (existing !== undefined && existing.tags?.[0] !== newTurn.decisionTags[0])
      return refused(409, 'This approval already has another answer')
    const isRunning = existing === undefined || existing.state === 'running'
    if (isRunning && latest?.id !== id) {
      await this.#state.setLatest(id, post)
      if (await this.#state.wasStoppedEarly(post)) await this.#runner.stop(id, 'the user stopped it')
    }
    return this.#response(request, id, new ChatEncoder(id, sent.messages))
  }

  /** The turn that an earlier copy of this POST has started, unless the user wants a new answer. */
  async #turnToJoin(post: Post, newTurn: NewTurn, hasRetryKey: boolean): Promise<WorkflowStatus | undefined> {
    const decidesApprovals = newTurn.decisionTags.length > 0
    if (decidesApprovals) return await this.#statusOf(newTurn.id)
    const status = post.latest?.request === post.digest ? await this.#statusOf(post.latest.id) : undefined
    if (status === undefined) return undefined
    // Regenerate and Retry repeat their request too. Only an idempotency key proves that it was resent.
    if (status.state !== 'running') return status.state === 'completed' && hasRetryKey ? status : undefined
    const lastChunk = (await this.#runner.output(status.id).read())?.chunks.at(-1)
    return lastChunk?.type === 'error' ? undefined : status
  }

  #statusOf(id: string): Promise<WorkflowStatus | undefined> {
    return this.turns.status(id).catch(ifError('not-found'))
  }

  async #noteStop(key: string, messageId: string | null): Promise<void> {
    const latest = await this.#state.latest(key)
    const status = latest && (await this.#statusOf(latest.id))
    const message = messageId?.slice(0, maxIdChars) ?? undefined
    // This Stop is for the running turn. A note would also stop a message that the user sends right after it.
    if (status?.state === 'running' && message === undefined) return
    await this.#state.noteStop(key, latest, message)
  }

  async #resume(request: Request, user: string, chatId: string): Promise<Response> {
    const latest = await this.#state.latest(this.#state.keyOf(user, chatId))
    const status = latest && (await this.#statusOf(latest.id))
    const isStale =
      status?.endMs !== undefined && this.#althing.world.clock.wallMs() - status.endMs >= resumeAfterEndMs
    if (latest === undefined || status === undefined || isStale) return new Response(null, { status: 204 })
    const messages = latest.continues ? (await this.#runner.request(latest.id)).messages : []
    const { chunks = [] } = (await this.#runner.output(latest.id).read()) ?? {}
    // Skip the transient parts so far, except a last `data-retry`: the page must learn that a retry is pending.
    const isRetrying = chunks.at(-1)?.type === 'data-retry'
    const skipped = chunks.filter(isTransient).length - (isRetrying ? 1 : 0)
    return this.#response(request, latest.id, new ChatEncoder(latest.id, messages, { skipped }))
  }

  #response(request: Request, id: string, encoder: ChatEncoder): Response {
    return this.#runner.output(id).response(request, { [ownEncoder]: encoder } as LiveResponseOptions)
  }
}

/** Names a POST's turn. One that decides approvals is named by their ids, so two tabs cannot run a tool twice. */
function turnFor({ key, sent, latest, digest }: Post): { id: string; decisionTags: string[] } {
  const answers = answeredIn(sent)
  if (answers.length === 0) return { id: shortDigest([key, [digest, latest?.id]]), decisionTags: [] }
  const approvalIds = answers.map(({ id }) => id).sort()
  return { id: shortDigest([key, approvalIds]), decisionTags: [`answers:${shortDigest(answers)}`] }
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
  return {
    ...options,
    answer: (turn) =>
      answer({
        ...turn,
        durable: (settings: object, limits?: CallLimits) =>
          turn.durable(settings as never, { ...limits, budget: limits?.budget ?? budget }) as never,
      }),
  }
}
