// Passes each turn to the application's `onMessage` and `onEnd`, in the order of the list. A completed turn tries that
// once in its own run. Any other save is a run of `NAME.end`, which retries, so that no turn and no page waits for it.
import type { UIMessage } from 'ai'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { failureText } from '../../core/base/failure-text.ts'
import { leafStep } from '../../core/block/step-origin.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { ifError, isAlthingError } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { reject, retryAfter } from '../../core/retries/retry-errors.ts'
import type { ChatHistory } from './chat-history.ts'
import type { ChatOptions } from './chat-options.ts'
import { type ChatOrder, type EndInput, orderCheckMs, saveWaitMs } from './chat-order.ts'
import type { ChatReading, ChatState } from './chat-state.ts'
import { withMessages } from './conversation.ts'
import { currentOf, endingIdOf, isOpen, type ListedTurn, openBefore, type TurnList } from './turn-list.ts'
import { withChange, withoutHold } from './turn-list.ts'
import { steps, type TurnRecord, type TurnRecords, type TurnRequest } from './turn-records.ts'

interface SaveParts {
  readonly world: World
  readonly options: ChatOptions<UIMessage, unknown>
  readonly state: ChatState
  readonly records: TurnRecords
  readonly history: ChatHistory
  readonly order: ChatOrder
}

/** A process that has died cannot report the end of its save. So the next one waits only this long for a sign of life. */
const maxLandingMs = 60_000
const heartbeatMs = maxLandingMs / 4
const notItsTurn = 'an earlier turn of the chat must be saved first'
const stillSaving = (): Error =>
  retryAfter(saveWaitMs, 'a save that the turn had begun has not returned', { counts: false })
const once = { attempts: 1, [leafStep]: true }

export class ChatSaves {
  readonly #parts: SaveParts
  readonly #inFlight = new WeakMap<WorkflowContext, Promise<unknown>>()
  readonly #readings = new WeakMap<WorkflowContext, ChatReading>()

  constructor(parts: SaveParts) {
    this.#parts = parts
  }

  /** Calls `onMessage` as a step of the turn. Resolves with whether that has succeeded. */
  saveMessage(workflow: WorkflowContext, request: TurnRequest): Promise<boolean> {
    return this.#tryOnce(workflow, steps.message, async () => {
      if ((await this.#untilFirst(workflow, request)) === undefined) return false
      await this.#callOnMessage(workflow.id, request)
      return true
    })
  }

  /** Calls `onEnd` as the last step of a completed turn. Resolves with whether that has succeeded. */
  saveAnswer(workflow: WorkflowContext, record: TurnRecord): Promise<boolean> {
    return this.#tryOnce(workflow, steps.end, async () => {
      const list = await this.#untilFirst(workflow, record.request)
      if (list === undefined) return false
      await this.#save(workflow.id, record, list)
      return true
    })
  }

  /** The chat as the turn's last save has read it. It is returned only once, since it may be out of date. */
  takeReading(workflow: WorkflowContext): ChatReading | undefined {
    const reading = this.#readings.get(workflow)
    this.#readings.delete(workflow)
    return reading
  }

  /** Gives the earlier saves one more chance. Resolves with the list if this turn's save is now the first. */
  async #untilFirst(workflow: WorkflowContext, request: TurnRequest): Promise<TurnList | undefined> {
    const { state, order } = this.#parts
    const { id } = workflow
    const reading = await state.read(state.keyOf(request))
    const { key, list } = reading
    this.#readings.set(workflow, reading)
    if (!(await order.outlastsEarlierSaves(list, id))) return undefined
    const earlier = openBefore(list, id)
    if (earlier.length === 0) return list
    const later = await order.retrySaves(key, earlier)
    return openBefore(later, id).length === 0 ? later : undefined
  }

  /** The function of the workflow `NAME.end`. A run without an input has the id of its turn. */
  async run(workflow: WorkflowContext, input: EndInput | undefined): Promise<void> {
    const { state, order } = this.#parts
    if (input !== undefined && input.turn === undefined)
      return await workflow.step('release', async () => {
        const isOwn = (list: TurnList): boolean => workflow.id.startsWith(currentOf(list)?.id ?? '')
        await state.change(input.chat, (list) => (isOwn(list) ? withoutHold(list) : undefined))
        await order.advance(input.chat)
      })
    const id = input?.turn ?? workflow.id
    try {
      await workflow.step(steps.end, async () => {
        if (await this.#saveLate(id, workflow.id, input)) return
        if (input !== undefined) await order.advance(input.chat, false)
        throw retryAfter(orderCheckMs, notItsTurn, { counts: false })
      })
    } finally {
      await workflow.step('next', () => this.#markSaved(id, workflow.id, input?.chat))
    }
  }

  /** Runs a step that fails at once, whatever its error. `save` resolves with false if it must wait for an earlier one. */
  async #tryOnce(workflow: WorkflowContext, name: string, save: () => Promise<boolean>): Promise<boolean> {
    const attempt = async (): Promise<true> => {
      const saving = save().finally(() => this.#inFlight.delete(workflow))
      this.#inFlight.set(workflow, saving)
      const isSaved = await saving.catch((error: unknown) => {
        const message = `a chat's ${name} failed, and will be called again`
        logUserError(this.#parts.world, 'warn', message, error, { id: workflow.id })
        throw reject(failureText(error))
      })
      if (!isSaved) throw reject(notItsTurn)
      return true
    }
    return await workflow.step(name, attempt, once).then(
      () => true,
      (error: unknown) => ifError('failed')(error) ?? false,
    )
  }

  /**
   * Call it when a task of the turn ends without completing it. A Stop or a failure may have ended the run while the
   * application was still saving, or before the history had that save's outcome.
   */
  async noteLanding(workflow: WorkflowContext, key: string): Promise<void> {
    const { world, state, order } = this.#parts
    const { id } = workflow
    const saving = this.#inFlight.get(workflow)
    const isOver = (turn: ListedTurn): boolean =>
      turn.id === id &&
      isOpen(turn) &&
      (saving !== undefined || turn.isStopped === true || turn.state === 'unsaved')
    const note = (change: Partial<ListedTurn>) =>
      state.change(key, (list) => (list.some(isOver) ? withChange(list, id, change) : undefined))
    for (let hasLanded = false; !hasLanded;) {
      if (saving !== undefined) await settledWithin(world, saving, heartbeatMs, false)
      hasLanded = saving === undefined || !this.#inFlight.has(workflow)
      try {
        if ((await note(hasLanded ? { hasLanded } : { savingAtMs: world.clock.wallMs() })) === undefined)
          return
        if (hasLanded) await order.advance(key)
      } catch (error) {
        if (isAlthingError(error) && error.code === 'closed') return
        reportFailure(world, "could not note how far a chat's save has got", error)
      }
    }
  }

  /** Whether the turn's own run has no save in flight. One that landed later would take back the saves after it. */
  async #hasLanded(id: string, key: string, { cutSaveMs }: TurnRecord): Promise<boolean> {
    const { world, state } = this.#parts
    if (cutSaveMs === undefined) return true
    const isInFlight = ({ hasLanded, savingAtMs = 0 }: ListedTurn): boolean =>
      hasLanded !== true && world.clock.wallMs() <= Math.max(cutSaveMs, savingAtMs) + maxLandingMs
    const isOver = (list: TurnList): boolean => !list.some((turn) => turn.id === id && isInFlight(turn))
    return isOver(await state.until(key, isOver, saveWaitMs))
  }

  /** Resolves with false if an earlier turn must be saved first. */
  async #saveLate(id: string, endingId: string, input: EndInput | undefined): Promise<boolean> {
    const { state, records, order } = this.#parts
    const record = await (input?.copy === undefined ? records.read(id) : records.fromCopy(id, input.copy))
    if (record === undefined || record.saves.includes(steps.end)) return true
    const key = state.keyOf(record.request)
    if (!(await this.#hasLanded(id, key, record))) throw stillSaving()
    const { list } = await state.read(key)
    const turn = list.find((each) => each.id === id)
    // It was erased or resumed. Or it was given up, and must not land after a later save.
    if (turn === undefined ? input !== undefined : endingIdOf(turn) !== endingId) return true
    if (turn?.state === 'saved' && turn !== currentOf(list)) return true
    if (openBefore(list, id).length > 0) return false
    if (!(await order.outlastsEarlierSaves(list, id))) throw stillSaving()
    try {
      await this.#save(id, record, list)
      return true
    } catch (error) {
      await state.change(key, (turns) => withChange(turns, id, { failures: (turn?.failures ?? 0) + 1 }))
      throw error
    }
  }

  async #markSaved(id: string, endingId: string, chat: string | undefined): Promise<void> {
    const { state, records, order } = this.#parts
    const input = chat === undefined ? await records.input(id) : undefined
    const key = chat ?? (input && state.keyOf(input))
    if (key === undefined) return
    const isOwn = (list: TurnList): boolean => list.some((turn) => endingIdOf(turn) === endingId)
    await state.change(key, (list) => (isOwn(list) ? withChange(list, id, { state: 'saved' }) : undefined))
    await order.advance(key)
  }

  async #save(id: string, record: TurnRecord, list: TurnList): Promise<void> {
    const { options, history } = this.#parts
    const { answer, state, loads, mustLoad, saves } = record
    const conversation = mustLoad ? await history.load(id, record.request, list) : record.request.messages
    const request = { ...record.request, messages: conversation }
    if (loads && !saves.includes(steps.message)) await this.#callOnMessage(id, request)
    const own = withMessages(conversation, [answer])
    const messages = loads ? own : await this.#newestConversation(id, own, list)
    const key = endingIdOf(list.find((turn) => turn.id === id) ?? { id })
    if (messages !== undefined) await options.onEnd?.({ ...request, state, key, message: answer, messages })
  }

  async #callOnMessage(id: string, request: TurnRequest): Promise<void> {
    const message = request.messages.at(-1) as UIMessage
    await this.#parts.options.onMessage?.({
      ...request,
      messages: [...request.messages],
      message,
      key: `${id}-message`,
    })
  }

  /**
   * A later request may have saved its own conversation already, and a late save must not take that back. So it gets
   * the newer one. The result is `undefined` if an edit has removed the answer from it, which makes the turn void.
   */
  async #newestConversation(id: string, own: UIMessage[], list: TurnList): Promise<UIMessage[] | undefined> {
    const { records } = this.#parts
    const later = list.slice(list.findIndex((turn) => turn.id === id) + 1)
    const newestId = later.at(-1)?.id
    const input = newestId === undefined ? undefined : await records.input(newestId)
    if (newestId === undefined || input === undefined || input.loads === true) return own
    const { messages } = await records.requestOf(newestId, input)
    const hasAnswer = messages.some((each) => each.id === own.at(-1)?.id)
    if (!hasAnswer && later.some(({ replaces }) => replaces)) return undefined
    // A page may send only its last message.
    return messages.length > 1 ? messages : own
  }
}
