// Knows a chat's conversation. The application's table has most of it. Saves may lag or fail, so the rest is in the
// turns that are not saved yet.
import { isToolUIPart, type UIMessage } from 'ai'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import { digestOf } from '../../core/block/digest.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import type { ChatOptions } from './chat-options.ts'
import { answeredIn, assertFits, assertMessages, continuesCalls } from './chat-request.ts'
import { type ChatState, shortDigest } from './chat-state.ts'
import { type ChatNews, withMessages } from './conversation.ts'
import {
  currentOf,
  hasLateAnswer,
  isActive,
  isOpen,
  type ListedTurn,
  openBefore,
  recentMessages,
  type TurnList,
} from './turn-list.ts'
import type { TurnInput, TurnRecords, TurnRequest } from './turn-records.ts'
import type { TurnWork } from './turn-work.ts'
import { withClosedApprovals } from './ui-message.ts'

export interface HistoryParts {
  readonly options: ChatOptions<UIMessage, unknown>
  readonly state: ChatState
  readonly records: TurnRecords
  readonly work: TurnWork
  readonly runs: Workflow<TurnInput, string>
}

export const outdatedText = 'The conversation has moved on since this answer; reload the page'

export function cursorOf(list: TurnList): string {
  // Saved turns leave the list, which changes nothing for a page.
  const shown = list.filter((turn) => isActive(turn) || turn === currentOf(list))
  return shortDigest(shown.map((turn) => [turn.id, turn.rerun ?? '', turn.state]))
}

export class ChatHistory {
  readonly #parts: HistoryParts

  constructor(parts: HistoryParts) {
    this.#parts = parts
  }

  /**
   * Loads the conversation of a turn that has only its own message. An edit voids the work of the turns that it
   * replaces. Throws a rejection if the turn itself is void.
   */
  async load(id: string, request: TurnRequest, list: TurnList): Promise<UIMessage[]> {
    const { options, state } = this.#parts
    const message = request.messages.at(-1) as UIMessage
    // The list was read first. A turn that is saved meanwhile is then in both, and not in neither.
    const unsaved = await this.#messagesOf(openBefore(list, id))
    const { user, chatId, context } = request
    const saved = await options.loadMessages?.({ user, chatId, context })
    if (!Array.isArray(saved) || saved.length > 0) assertMessages('loadMessages', saved)
    const earlier = unsaved.reduce(withTurnMessages, saved)
    const at = earlier.findIndex((each) => each.id === message.id)
    const isResent =
      at !== -1 &&
      repeatsSend(
        list.find((turn) => turn.id === id),
        earlier.slice(at + 1),
      )
    if (isResent || (continuesCalls(message) && !isAwaitedIn(earlier, request))) {
      await state.change(state.keyOf(request), (turns) => turns.filter((turn) => turn.id !== id))
      throw reject(isResent ? 'the conversation already has the message with this key' : outdatedText)
    }
    if (at !== -1 && message.role !== 'assistant') await this.#voidWork(request, earlier.slice(at))
    const conversation = withClosedApprovals(withMessages(earlier, [message]))
    assertFits(conversation)
    return conversation
  }

  /** Adds the unsaved answers to a conversation that the application has loaded from its table. */
  async withUnsavedAnswers(messages: UIMessage[], list: TurnList): Promise<UIMessage[]> {
    const result = [...messages]
    const placed = new Set([messages.at(-1)?.id])
    const isUnsaved = ({ id, role }: UIMessage): boolean => role !== 'assistant' || placed.has(id)
    for (const { id } of list.filter(isOpen).reverse()) {
      const record = await this.#parts.records.read(id)
      if (record === undefined || placed.has(record.answer.id)) continue
      const { request, answer } = record
      placed.add(answer.id)
      const at = result.findIndex((each) => each.id === answer.id)
      // An edit keeps a question's id.
      const question = request.messages.findLast(({ role }) => role !== 'assistant')
      const next =
        result.findIndex((each) => each.id === question?.id && digestOf(each) === digestOf(question)) + 1
      const isUnanswered = next > 0 && next < result.length && result[next]?.role !== 'assistant'
      if (at !== -1) result[at] = answer
      // A saved answer further down was given without this one, so that is another branch of the conversation.
      else if (isUnanswered && result.slice(next).every(isUnsaved)) result.splice(next, 0, answer)
    }
    return result
  }

  /**
   * Restores the answers that a page has missed, since its conversation may replace the saved one. The page lacks them
   * until it reloads, so each turn passes their ids on.
   */
  async withMissedAnswers(sent: UIMessage[], current: ListedTurn | undefined) {
    const messages = [...sent]
    const missed: string[] = []
    const ids = new Set(current?.missed)
    const isCutOff = sent.some((each) => each.id === current?.answer && isStreaming(each))
    if (current !== undefined && (isCutOff || hasLateAnswer(current))) ids.add(current.answer as string)
    const record = current && ids.size > 0 ? await this.#parts.records.read(current.id) : undefined
    const known = record ? withMessages(record.request.messages, [record.answer]) : []
    for (const [index, answer] of known.entries()) {
      if (!ids.has(answer.id)) continue
      const at = messages.findIndex(({ id }) => id === answer.id)
      const copy = messages[at]
      const next = messages.findIndex(({ id }) => id === known[index - 1]?.id) + 1
      // The last message is the request itself. If that is the answer's question, it asks for another answer.
      if (copy === undefined && next > 0 && messages[next]?.role === 'user') messages.splice(next, 0, answer)
      else if (copy && copy !== sent.at(-1) && isPartOf(copy, answer)) messages[at] = answer
      else continue
      missed.push(answer.id)
    }
    return { messages, missed: missed.length > 0 ? missed : undefined }
  }

  async news(list: TurnList): Promise<ChatNews<UIMessage>> {
    const current = currentOf(list)
    const begun = list.filter((turn) => isOpen(turn) && turn.state !== 'waiting')
    // Once a turn is stopped or its save lags, the next request may replace the table at any moment.
    const mayBeOvertaken = begun.some(({ state, isStopped }) => state !== 'running' || isStopped)
    const isWhole = mayBeOvertaken && current?.isWhole === true && isOpen(current)
    const [unsaved, waiting] = await Promise.all([
      (isWhole ? this.#messagesOf([current], 0) : this.#messagesOf(begun)).then((each) => each.flat()),
      this.#messagesOf(list.filter(({ state }) => state === 'waiting')).then((each) => each.flat()),
    ])
    const running = current?.state === 'running' ? current.id : undefined
    const hasFailed = running === undefined && current?.answer === undefined && current?.isStopped !== true
    const failed = hasFailed ? current?.id : undefined
    const answer = running === undefined ? current?.answer : undefined
    return {
      cursor: cursorOf(list),
      running,
      failed,
      answer,
      isEmpty: list.length === 0,
      unsaved,
      isWhole,
      waiting,
      accepted: recentMessages(list),
    }
  }

  /** For each turn, its request's messages from this index on, and its answer if it has ended. */
  #messagesOf(turns: readonly ListedTurn[], from = -1): Promise<UIMessage[][]> {
    const { records } = this.#parts
    const read = async (turn: ListedTurn): Promise<UIMessage[]> => {
      if (isActive(turn)) return (await records.request(turn.id))?.messages.slice(from) ?? []
      const record = await records.read(turn.id)
      return record === undefined ? [] : [...record.request.messages.slice(from), record.answer]
    }
    return Promise.all(turns.map(read))
  }

  /** Cancels the background work that these messages have led to, and drops what it has sent since. */
  async #voidWork(request: TurnRequest, replaced: readonly UIMessage[]): Promise<void> {
    const { state, work, runs } = this.#parts
    const paths = await work.cancel(
      request,
      replaced.map(({ id }) => id),
    )
    const isVoid = (turn: ListedTurn): boolean =>
      turn.state === 'waiting' && paths.includes(turn.sender ?? '')
    const dropped = new Set<string>()
    await state.change(state.keyOf(request), (list) => {
      for (const { id } of list.filter(isVoid)) dropped.add(id)
      return list.filter((turn) => !isVoid(turn))
    })
    for (const id of dropped)
      await runs
        .terminate(id, { reason: 'the message that led to it was edited' })
        .catch(ifError('not-found'))
  }
}

/**
 * Whether a turn whose message is in the conversation repeats the `key` of an expired `chat.send`. As an edit, it would
 * drop the `later` messages. A rerun or a late save may find the message that the turn itself has saved.
 */
function repeatsSend(turn: ListedTurn | undefined, later: readonly UIMessage[]): boolean {
  if (turn?.sender === undefined) return false
  return (isActive(turn) && turn.rerun === undefined) || later.some(({ role }) => role !== 'assistant')
}

/** Leaves out a turn that continues an answer which an edit has replaced. It is void, but may not know that yet. */
function withTurnMessages(conversation: UIMessage[], own: readonly UIMessage[]): UIMessage[] {
  const [first] = own
  const isVoid = first?.role === 'assistant' && !conversation.some(({ id }) => id === first.id)
  return isVoid ? conversation : withMessages(conversation, own)
}

/** Whether the conversation still ends with the message that this request continues, and still asks for its approvals. */
function isAwaitedIn(conversation: readonly UIMessage[], request: TurnRequest): boolean {
  const last = conversation.at(-1)
  const calls = last?.parts.filter(isToolUIPart) ?? []
  const isAsked = ({ id }: { readonly id: string }): boolean =>
    calls.some(({ state, approval }) => approval?.id === id && state.startsWith('approval-'))
  return last?.id === request.messages.at(-1)?.id && answeredIn(request).every(isAsked)
}

function isStreaming({ parts }: UIMessage): boolean {
  return parts.some((part) => 'state' in part && part.state === 'streaming')
}

function isPartOf(copy: UIMessage, answer: UIMessage): boolean {
  return copy.parts.length < answer.parts.length || (isStreaming(copy) && !isStreaming(answer))
}
