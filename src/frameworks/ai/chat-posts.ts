// Turns a message into a turn. A turn's id derives from its request, so a resent request joins its turn
// (docs/design/agents.md#a-chat-is-a-list-of-turns).
import type { UIMessage } from 'ai'
import { runOfCurrentStep } from '../../blocks/workflows/engine/function-pass.ts'
import { randomId } from '../../core/block/names.ts'
import { ifError, refusal } from '../../core/contracts/errors.ts'
import { retryApproval } from './approval-retry.ts'
import { outdatedText } from './chat-history.ts'
import { assertRoom } from './chat-order.ts'
import type { ChatParts } from './chat-parts.ts'
import { answeredIn, assertFits, assertMessages, continuesCalls, type Sent } from './chat-request.ts'
import { type ChatReading, shortDigest } from './chat-state.ts'
import type { WhenBusy } from './conversation.ts'
import { hasOpenCall, isBehind } from './known-calls.ts'
import { currentOf, isActive, isOpen, type ListedTurn, type TurnList } from './turn-list.ts'
import type { TurnRequest } from './turn-records.ts'
import { continuedBy, withClosedApprovals, withClosedCalls } from './ui-message.ts'

/** A page's POST. */
export interface Post {
  readonly request: TurnRequest
  readonly whenBusy: WhenBusy
  /** Its `Idempotency-Key`. */
  readonly retryKey: string | null
  /** True if the page reads no answer from the response. A repeat is then never the user's Retry. */
  readonly isAsync: boolean
  readonly arrivedMs: number
  /** The application's function that saves the message, and returns the conversation. */
  readonly conversationOf: ((sent: Sent) => UIMessage[] | PromiseLike<UIMessage[]>) | undefined
}

/** The turn that answers a POST. `after` is the last event of an attempt that the POST has retried. */
export interface Posted {
  readonly id: string
  readonly after?: string | undefined
}

/** How long a Stop waits for the POST that it names. An approval is fast, and a user may give it after a Stop. */
const stopWaitMs = { question: 30_000, continuation: 2_000 }

const expiredText = 'This tool call was already answered, and the conversation has moved on; reload the page'

/** The errors that are the request's fault, unlike those of the application's `messages`. */
const refusals = new WeakSet<object>()

export const isRefusal = (error: unknown): boolean => refusals.has(error as object)

function refusing<T>(check: () => T): T {
  try {
    return check()
  } catch (error) {
    refusals.add(error as object)
    throw error
  }
}

export class ChatPosts {
  readonly #parts: ChatParts

  constructor(parts: ChatParts) {
    this.#parts = parts
  }

  /** An earlier copy of this POST may have started its turn. */
  async post(post: Post): Promise<Posted> {
    const { state, order } = this.#parts
    const { request } = post
    const key = state.keyOf(request)
    const { chatId, messages, body } = request
    const digest = shortDigest([{ chatId, messages, body }, post.retryKey])
    let reading = await state.read(key)
    const { id, isNew } = await this.#turnOf(post, reading, digest)
    const previous = currentOf(reading.list)
    if (continuesCalls(messages.at(-1) as UIMessage) && (await this.#hasExpired(id, reading.list)))
      refusing(() => conflict(expiredText))
    for (let mustAdd = isNew; mustAdd; reading = await state.read(key)) {
      const turn = await this.#listed(post, id, digest, reading.list)
      if (await this.#add(post, reading, turn, previous)) return { id }
      mustAdd = (await order.statusOf(id)) === undefined
    }
    // A turn that follows an approval is tagged with the user's decision. Another tab may have decided otherwise.
    if ((await order.statusOf(id))?.tags?.[0] !== tagsOf(request)[0])
      refusing(() => conflict('This approval already has another answer'))
    const last = messages.at(-1) as UIMessage
    const retry =
      answeredIn(request).length > 0 ? await retryApproval(this.#parts, { key, id }, last) : undefined
    if (retry === 'outdated') return refusing(() => conflict(outdatedText))
    // The copy that has added the turn may have crashed before this.
    await order.advance(key, false)
    return { id, ...retry }
  }

  /** Adds a message of the server. `key` makes it idempotent. */
  async send(
    request: TurnRequest,
    whenBusy: WhenBusy,
    id: string,
  ): Promise<{ readonly id: string; readonly isNew: boolean }> {
    const { state, records, order } = this.#parts
    const key = state.keyOf(request)
    const sender = runOfCurrentStep() ?? ''
    const turn = {
      id,
      state: 'waiting',
      request: id,
      message: request.messages[0]?.id,
      continues: false,
      sender,
    } as const
    for (let isRetry = false; (await order.statusOf(id)) === undefined; isRetry = true) {
      const reading = await state.read(key)
      // The list may outlast the run, and must not have an id twice.
      if (reading.list.some((other) => other.id === id)) break
      const stored = await records.newTurn(id, request, { loads: true }, isRetry)
      if (await order.add(reading, turn, stored, { tags: [], whenBusy })) return { id, isNew: true }
    }
    await order.advance(key, false)
    return { id, isNew: false }
  }

  /** The id of a turn that the server sends. */
  idFor(user: string, chatId: string, key: string | undefined): string {
    return shortDigest([user, chatId, 'send', key ?? randomId(this.#parts.althing.world, 16)])
  }

  /** Finds the turn that an earlier copy of this POST has started, unless the user wants a new answer. */
  async #turnOf({ request, retryKey, isAsync }: Post, { key, list }: ChatReading, digest: string) {
    const { order } = this.#parts
    // One that decides approvals is named by their ids, so two tabs cannot run a tool twice.
    const approvalIds = answeredIn(request).map(({ id }) => id)
    if (approvalIds.length > 0) {
      const id = shortDigest([key, approvalIds.sort()])
      return { id, isNew: (await order.statusOf(id)) === undefined }
    }
    const rival = await this.#rivalOf(request, list)
    if (rival?.request === digest) return { id: rival.id, isNew: false }
    const twin = list.findLast((turn) => turn.request === digest)
    if (twin !== undefined && (isAsync || (await this.#mayJoin(twin, retryKey !== null))))
      return { id: twin.id, isNew: false }
    // With a key, a copy may also come after later messages. It must not be taken for an edit then.
    const keyedId = retryKey === null || twin !== undefined ? undefined : shortDigest([key, digest])
    if (keyedId !== undefined) return { id: keyedId, isNew: (await order.statusOf(keyedId)) === undefined }
    return { id: shortDigest([key, digest, list.map(({ id }) => id)]), isNew: true }
  }

  /**
   * Whether the chat still knows of this turn, although its run is gone. Its answer cannot be streamed then, and a new
   * run with its id would count as saved.
   */
  async #hasExpired(id: string, list: TurnList): Promise<boolean> {
    const { order, endRuns } = this.#parts
    const isKnown =
      list.some((turn) => turn.id === id) ||
      (await endRuns?.status(id).catch(ifError('not-found'))) !== undefined
    return isKnown && (await order.statusOf(id)) === undefined
  }

  /** The turn that has already taken the results of these browser tools, unless it needs a Retry. Every tab runs them. */
  async #rivalOf(request: TurnRequest, list: TurnList): Promise<ListedTurn | undefined> {
    const at = positionOf(request)
    const { id } = request.messages.at(-1) as UIMessage
    const rival = list.findLast(({ message }) => message === id)
    if (at === undefined || rival?.continuesAt === undefined || rival.continuesAt < at) return undefined
    return rival.answer !== undefined || (await this.#mayJoin(rival, false)) ? rival : undefined
  }

  async #mayJoin(turn: ListedTurn, hasRetryKey: boolean): Promise<boolean> {
    const status = await this.#parts.order.statusOf(turn.id)
    // Regenerate and Retry repeat their request too. Only an idempotency key proves that it was resent.
    if (!isActive(turn) || status?.state !== 'running')
      return hasRetryKey && (status?.state === 'completed' || turn.state === 'saving')
    return turn.isStopped !== true && !(await this.#hasShownError(turn))
  }

  /** Such a turn is parked or about to fail. So the user's Retry gets a new one, and nothing should queue behind it. */
  async #hasShownError({ id }: ListedTurn): Promise<boolean> {
    return (await this.#parts.records.output(id).read())?.chunks.at(-1)?.type === 'error'
  }

  /** The new turn's entry. Refuses an approval or a tool's result for any answer but the current one. */
  async #listed({ request }: Post, id: string, digest: string, list: TurnList): Promise<ListedTurn> {
    const last = request.messages.at(-1) as UIMessage
    const continues = continuedBy(request.messages) !== undefined
    const current = currentOf(list)
    if ((await this.#rivalOf(request, list)) !== undefined)
      refusing(() => conflict('This tool call already has another result'))
    if (
      current !== undefined &&
      current.id !== id &&
      continuesCalls(last) &&
      (await this.#hasLeft(current, last))
    )
      refusing(() => conflict(outdatedText))
    // An edit or a stopped message may still wait for the current turn to end. It would go ahead of this one.
    const movesOn = ({ state, continues, replaces, isStopped }: ListedTurn): boolean =>
      state === 'waiting' && !continues && (replaces ?? isStopped) === true
    if (continuesCalls(last) && list.some(movesOn)) refusing(() => conflict(outdatedText))
    const { trigger, messageId } = request.body
    const isKnown = list.some(({ message }) => message === last.id)
    const replaces = !continues && (isKnown || trigger === 'regenerate-message' || messageId === last.id)
    return {
      id,
      state: 'waiting',
      request: digest,
      message: last.id,
      continues,
      continuesAt: positionOf(request),
      replaces: replaces || undefined,
    }
  }

  /** Whether the turn has another answer than the one that a page has sent, or has got further with its calls. */
  async #hasLeft(turn: ListedTurn, sent: UIMessage): Promise<boolean> {
    const answerId = turn.continues ? turn.message : turn.answer
    if ((answerId ?? sent.id) !== sent.id) return true
    if (!turn.continues && answerId !== undefined) return false
    const answer = (await this.#parts.records.read(turn.id))?.answer
    if (answer === undefined) return false
    // The approvals of a running turn are taken, although they have no results yet.
    return answer.id !== sent.id || isBehind(sent, isActive(turn) ? withClosedCalls(answer) : answer)
  }

  /** Resolves with false if the chat has changed meanwhile. `previous` was its current turn when the POST arrived. */
  async #add(
    post: Post,
    first: ChatReading,
    turn: ListedTurn,
    previous: ListedTurn | undefined,
  ): Promise<boolean> {
    const { options, state, records, order } = this.#parts
    const { request, conversationOf } = post
    const loads = options.loadMessages !== undefined
    let reading = first
    refusing(() => assertRoom(reading.list))
    if (!loads && reading.list.some(isOpen)) {
      // The conversation must have the previous answer, and the question must be saved after it.
      await order.stop(reading.key, turn)
      reading = await state.read(reading.key)
      if (reading.list.some((other) => other.id === turn.id || (isActive(other) && other.isStopped !== true)))
        return false
    }
    const { messages, missed } = loads
      ? { messages: request.messages.slice(-1), missed: undefined }
      : await this.#conversationOf(post, reading.list)
    const after = loads ? undefined : reading.list.find(({ state }) => state === 'running')?.id
    const whenBusy = await this.#whenBusy(post, turn, reading.list)
    const isWhole = (!loads && (conversationOf !== undefined || messages.length > 1)) || undefined
    const ids = reading.list.map(({ id }) => id)
    for (let isRetry = false; ; isRetry = true) {
      const stored = await records.newTurn(turn.id, { ...request, messages }, { loads, after }, isRetry)
      // A turn that was stopped early is still added, so that its question is saved.
      const isStopped = wasStoppedEarly(post, reading, previous) || undefined
      const listed = { ...turn, isStopped, isWhole, missed }
      if (await order.add(reading, listed, stored, { tags: tagsOf(request), whenBusy })) {
        // Its Stop could not wait for this save, so the POST does.
        if (isStopped) await order.retrySaves(reading.key, [turn])
        return true
      }
      // If only a Stop or a save has come between, the application need not be asked for the conversation again.
      const before = reading
      reading = await state.read(reading.key)
      const isSame =
        currentOf(reading.list)?.id === currentOf(before.list)?.id &&
        reading.list.every(({ id }) => ids.includes(id))
      if (!isSame || (await order.statusOf(turn.id)) !== undefined) return false
    }
  }

  /** The conversation of a chat without `loadMessages`. */
  async #conversationOf({ request, conversationOf }: Post, list: TurnList) {
    const { records, history } = this.#parts
    const { chatId, body } = request
    const current = currentOf(list)
    let { messages, missed } = await history.withMissedAnswers(request.messages, current)
    // The application may save what it gets here. Each turn passes on what it has learnt, so the current one knows all.
    if (current !== undefined && messages.slice(0, -1).some(hasOpenCall))
      messages = await records.withCallsOf(current.id, messages)
    const sent = new Set(messages)
    if (conversationOf !== undefined) {
      messages = await conversationOf({ chatId, messages, body })
      // A malformed result is the application's fault, but the user's attachments can make it too large.
      assertMessages('messages', messages)
      refusing(() => assertFits(messages))
    }
    // Otherwise the page's own conversation counts as it is, however slow the saves are.
    const isLoaded = messages.some((message) => !sent.has(message))
    if (isLoaded) messages = await history.withUnsavedAnswers(messages, list)
    return { messages: withClosedApprovals(messages), missed }
  }

  /** An edit, a regeneration or an approval never queues. */
  async #whenBusy({ whenBusy }: Post, turn: ListedTurn, list: TurnList): Promise<WhenBusy> {
    const current = currentOf(list)
    if (whenBusy === 'stop' || turn.continues || turn.replaces) return 'stop'
    return current?.state === 'running' && (await this.#hasShownError(current)) ? 'stop' : whenBusy
  }
}

function conflict(message: string): never {
  throw refusal('conflict', message)
}

/** How many texts and calls the continued message has, if the request brings results and no approval. */
function positionOf(sent: Sent): number | undefined {
  const last = sent.messages.at(-1) as UIMessage
  if (!continuesCalls(last) || answeredIn(sent).length > 0) return undefined
  return last.parts.filter((part) => part.type === 'text' || 'toolCallId' in part).length
}

/** Identifies the user's answers to approvals, if the request has any. */
function tagsOf(sent: Sent): string[] {
  const answers = answeredIn(sent)
  return answers.length === 0 ? [] : [`answers:${shortDigest(answers)}`]
}

/** Whether a Stop for this POST has already arrived. */
function wasStoppedEarly(
  { request, arrivedMs }: Post,
  { stop }: ChatReading,
  previous: ListedTurn | undefined,
): boolean {
  const last = request.messages.at(-1) as UIMessage
  if (stop === undefined || stop.after !== previous?.id) return false
  if (stop.message !== undefined && stop.message !== last.id) return false
  // A Stop that names a new message also covers a POST that arrives later. But not a Retry, which the user asks for.
  const isResent = stop.message === previous?.message || request.body['trigger'] === 'regenerate-message'
  const awaitsPost = stop.message !== undefined && !isResent
  const waitMs = awaitsPost ? stopWaitMs[last.role === 'assistant' ? 'continuation' : 'question'] : 0
  return arrivedMs < stop.atMs + waitMs
}
