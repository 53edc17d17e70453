// Runs a chat's turns. A turn answers one message, and is one run of the workflow `NAME`. Its result is its chat's key.
import { isToolUIPart, type UIMessage, type UIMessageChunk } from 'ai'
import { type FunctionPass, passOf } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { leafStep, withEffect } from '../../core/block/step-origin.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import { finalIfRefused, reject } from '../../core/retries/retry-errors.ts'
import { ApprovedCalls } from './approved-calls.ts'
import type { ChatTurn, Resource } from './chat-options.ts'
import { saveWaitMs } from './chat-order.ts'
import type { ChatParts } from './chat-parts.ts'
import { messageIdOf, streamToPage } from './durable-stream.ts'
import type { DurableStreamOptions } from './stream-options.ts'
import { currentOf, isOpen, isSteered, type ListedTurn, withChange } from './turn-list.ts'
import { type Loaded, steps, type TurnInput, type TurnRequest } from './turn-records.ts'
import { messageOf } from './ui-message.ts'

/** Queued turns wait this long for the answer to an approval, or for a tool of the browser. */
const holdMs = 600_000

export function runTurn(parts: ChatParts, workflow: WorkflowContext, input: TurnInput): Promise<string> {
  return new TurnPass(parts, workflow, input).run()
}

/** One call of a turn's function. */
class TurnPass {
  readonly #parts: ChatParts
  readonly #workflow: WorkflowContext
  readonly #pass: FunctionPass
  readonly #input: TurnInput
  readonly #key: string
  #savingMessage = Promise.resolve(false)
  #isCompleting = false

  constructor(parts: ChatParts, workflow: WorkflowContext, input: TurnInput) {
    this.#parts = parts
    this.#workflow = workflow
    this.#pass = passOf(workflow) as FunctionPass
    this.#input = input
    this.#key = parts.state.keyOf(input)
  }

  async run(): Promise<string> {
    const { options, records, state, work, saves } = this.#parts
    const workflow = this.#workflow
    const pass = this.#pass
    const { id } = workflow
    // Every Stop would otherwise call `answer` several times more, and connect its clients each time.
    if (pass.isTrial) return this.#key
    // The spans of every replay join the trace of the request.
    pass.trace ??= this.#input.trace
    if (!pass.isDry) await this.#reopen()
    if (!pass.isDry) pass.hold(() => void (this.#isCompleting || saves.noteLanding(workflow, this.#key)))
    const loads = this.#input.loads === true
    let request = await records.requestOf(id, this.#input)
    const answer: Parameters<typeof streamToPage>[2] = async (durable) => {
      const loaded = loads ? await this.#load(request) : undefined
      if (loaded !== undefined) {
        request = { ...request, messages: await records.restore(id, 'conversation', loaded) }
        await this.#saveMessage(request)
      }
      if (loaded?.isSteered === true) return emptyAnswer()
      const own = { durable, workflow, use: this.#use, tags: work.tagsOf(request) }
      return await options.answer({ ...request, ...own, messages: [...request.messages] })
    }
    const hooks = {
      // An operator who restarts a turn wants its calls to take effect again.
      approved: pass.wasRestarted ? undefined : new ApprovedCalls(this.#key, request.messages),
      isSteered: loads ? async () => isSteered((await state.read(this.#key)).list) : undefined,
      onApprovedResults: () => this.#stopIfOvertaken(),
    }
    const page = { live: records.output(id), messages: request.messages, onError: this.#onError }
    const chunks = await streamToPage(workflow, page, answer, hooks)
    await this.#complete(
      request,
      await messageOf(chunks, request.messages, messageIdOf(id, request.messages)),
    )
    return this.#key
  }

  /** An operator may resume or restart only the chat's current turn. Any other is void, and is terminated again. */
  async #reopen(): Promise<void> {
    const { order, runs } = this.#parts
    const { id } = this.#workflow
    const { rerunId } = this.#pass
    if (rerunId === undefined || (await order.reopen(this.#key, id, rerunId))) return
    const reason = 'its chat has moved on, so the turn is void'
    await runs.terminate(id, { reason })
    // A task that has stored nothing is not interrupted. This ends it, and its commit then finds the run ended.
    this.#pass.failRunOn(() => true)
    throw reject(reason)
  }

  /** Carries out the stop by a message that came during the approved calls. If that fails, the turn ends by itself. */
  async #stopIfOvertaken(): Promise<void> {
    const { state, order } = this.#parts
    if (this.#pass.isDry) return
    try {
      const turn = currentOf((await state.read(this.#key)).list)
      if (turn?.finishesCalls === true) await order.advance(this.#key, false)
    } catch (error) {
      reportFailure(this.#pass.world, "could not stop a chat's turn after its approved calls", error)
    }
  }

  readonly #onError: DurableStreamOptions['onError'] = (error, trouble) => {
    if (trouble.state === 'parked' && !this.#pass.isDry) {
      const noting = this.#noteParked()
      this.#pass.hold(() => noting)
    }
    return this.#parts.options.onError?.(error, trouble) as string
  }

  async #noteParked(): Promise<void> {
    const { id } = this.#workflow
    await this.#parts.state
      .change(this.#key, (list) => withChange(list, id, { wasParked: true }))
      .catch((error) => reportFailure(this.#pass.world, "could not note that a chat's turn is parked", error))
  }

  #load(request: TurnRequest): Promise<Loaded> {
    const { state, history, records } = this.#parts
    const { id } = this.#workflow
    const load = async (): Promise<Loaded> => {
      const { list } = await state.read(this.#key)
      const messages = await history
        .load(id, request, list)
        .catch((error: unknown) => Promise.reject(finalIfRefused(error)))
      // A turn that continues a message may have an approved tool to run first.
      const givesWay = isSteered(list) && request.messages.at(-1)?.role !== 'assistant'
      return {
        ...(await records.storeLoaded(id, { ...request, messages })),
        isSteered: givesWay || undefined,
      }
    }
    return this.#workflow.step(
      steps.load,
      load,
      withEffect('none', { attempts: this.#pass.attempts, [leafStep]: true }),
    )
  }

  /** The answer waits a little for this save, since it may refer to the saved message. */
  async #saveMessage(request: TurnRequest): Promise<void> {
    this.#savingMessage = this.#parts.saves.saveMessage(this.#workflow, request)
    const isStillOpen = this.#pass.isBehind && this.#pass.recorded(steps.message)?.state === 'open'
    if (!isStillOpen) await settledWithin(this.#pass.world, this.#savingMessage, saveWaitMs)
  }

  /** Saves the answer, and lets the commit that completes the run note that in the list. */
  async #complete(request: TurnRequest, answer: UIMessage): Promise<void> {
    const { options, state, saves, lastTurns } = this.#parts
    const { world } = this.#pass
    const { id } = this.#workflow
    const loads = this.#input.loads === true
    const holdsUntilMs = loads && awaitsPage(answer) ? world.clock.wallMs() + holdMs : undefined
    const ended = { answer: answer.id, holdsUntilMs }
    const save = async (): Promise<boolean> => {
      const done = (await this.#savingMessage) ? [steps.message] : []
      const record = { request, answer, state: 'completed', loads, mustLoad: false, saves: done } as const
      return await saves.saveAnswer(this.#workflow, record)
    }
    const timer = world.timers.after(saveWaitMs, () => void this.#endBeforeSave(ended))
    this.#pass.hold(() => timer.cancel())
    const isSaved = options.onEnd === undefined || (await save().finally(() => timer.cancel()))
    this.#pass.hold(() => lastTurns.delete(id))
    this.#pass.completeWith(async () => {
      lastTurns.delete(id)
      const reading = saves.takeReading(this.#workflow) ?? (await state.read(this.#key))
      const turn = reading.list.find((each) => each.id === id)
      if (turn === undefined) return undefined
      const saving = isSaved ? { state: 'saved' as const } : { state: 'unsaved' as const }
      const list = withChange(reading.list, id, { ...(turn.state === 'running' && ended), ...saving })
      // The commit of a stopped turn may lose against its termination.
      this.#isCompleting = turn.isStopped !== true
      if (!list.some(isOpen)) lastTurns.add(id)
      if (!this.#pass.isFirst) state.forgetLeases()
      return await state.writesOf(reading, list, this.#pass.isFirst)
    })
  }

  /** A save that hangs must keep neither the page nor the next turn waiting. This run still waits for it. */
  async #endBeforeSave(ended: Partial<ListedTurn>): Promise<void> {
    const { state, records, order } = this.#parts
    const { id } = this.#workflow
    try {
      // A replay that has ended short of its history saves nothing. It is about to be parked, which the page must hear.
      if (this.#pass.isDry || this.#pass.unreachedSteps.size > 0) return
      await this.#pass.flushOutput()
      await state.change(this.#key, (list) =>
        list.some((turn) => turn.id === id && turn.state === 'running')
          ? withChange(list, id, { ...ended, state: 'saving' })
          : undefined,
      )
      await records.output(id).end()
      await order.advance(this.#key)
    } catch (error) {
      reportFailure(this.#pass.world, "could not end a chat's turn ahead of its slow save", error)
    }
  }

  readonly #use: ChatTurn['use'] = <Given extends Resource>(resource: Given): Given => {
    const methods = Object(resource) as Partial<AsyncDisposable & Disposable & { close(): unknown }>
    const close =
      typeof resource === 'function'
        ? resource
        : (methods[Symbol.asyncDispose] ?? methods[Symbol.dispose] ?? methods.close)
    if (typeof close !== 'function')
      throw invalidArgument(
        'resource',
        typeof resource,
        'a disposable, an object with close(), or a function; await a promise first',
      )
    this.#pass.hold(() => Reflect.apply(close, resource, []))
    return resource
  }
}

async function* emptyAnswer(): AsyncGenerator<UIMessageChunk> {
  yield { type: 'start' }
}

/** Whether the answer has a call that waits for an approval, or for a tool that runs in the browser. */
function awaitsPage({ parts }: UIMessage): boolean {
  return parts
    .filter(isToolUIPart)
    .some(
      ({ state, providerExecuted }) =>
        state === 'approval-requested' || (state === 'input-available' && !providerExecuted),
    )
}
