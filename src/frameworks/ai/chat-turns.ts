// Runs a chat's turns. A turn answers one request, and is one run of the workflow `NAME`. Its answer is passed to the
// application's `onEnd` exactly once. A completed turn does that in its last step, before the page sees the end. Any
// other ending starts a run of `NAME.end` with the turn's id, so it does not matter who notices that ending first.
import type { UIMessage, UIMessageChunk } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import { Workflow } from '../../blocks/workflows/api/workflow.ts'
import { passOf } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import { activeTrace } from '../agents/active-trace.ts'
import type { ChatEnding, ChatOptions, ChatRequest } from './chat-options.ts'
import { requestOf, storeMessages, type TurnInput } from './chat-request.ts'
import { messageIdOf, streamToPage } from './durable-stream.ts'
import { continuedBy, messageOf, OpenApprovals } from './ui-message.ts'

type Request = ChatRequest<UIMessage, unknown>

/** Names the step that calls the application's `onEnd`, and the workflow hook that starts `NAME.end`. */
const endStep = 'onEnd'
/** The user's next message waits this long for the previous answer to be saved. */
const saveTimeoutMs = 10_000

export class ChatTurns {
  readonly runs: Workflow<TurnInput, void>
  readonly keepMs: number
  readonly #althing: Althing
  readonly #name: string
  readonly #options: ChatOptions<UIMessage, unknown>
  readonly #endRuns: Workflow<void, void> | undefined
  readonly #closeables: ({ close(): Promise<void> } | undefined)[]

  constructor(althing: Althing, name: string, options: ChatOptions<UIMessage, unknown>) {
    const { keepFor = '1d', concurrency = 1_000, worker = true, perKey, replace, onEnd } = options
    this.keepMs = durationArgument('keepFor', keepFor, 1_000)
    this.#althing = althing
    this.#name = name
    this.#options = options
    // Without a function, `open` only starts and reads runs.
    const runTurn = worker ? this.#runTurn.bind(this) : undefined
    const saveUnfinished = worker ? this.#saveUnfinishedTurn.bind(this) : undefined
    const output = (id: string) => this.output(id)
    this.runs = althing.workflows.open(name, runTurn, { keepFor, replace, concurrency, perKey, output })
    this.#endRuns =
      onEnd && althing.workflows.open<void, void>(`${name}.end`, saveUnfinished, { keepFor, replace })
    const startEndRun = ({ id, state }: { readonly id: string; readonly state: string }) =>
      state !== 'completed' && this.#endRuns?.start(undefined, { id })
    const hook = worker && onEnd ? this.runs.onEnd(endStep, startEndRun) : undefined
    this.#closeables = [this.runs, hook, this.#endRuns]
    Workflow.beforeErase(this.runs, (id) => this.#eraseTurnData(id))
  }

  output(id: string): LiveStream<UIMessageChunk> {
    return this.#althing.bus.live(`${this.#name}/${id}`, { retention: this.keepMs })
  }

  /** Returns false if a turn with this id exists already. */
  async start(id: string, request: Request, settings: { tags: string[]; delay?: '1m' }): Promise<boolean> {
    const trace = activeTrace()
    const messages = await storeMessages(request.messages, this.#messageStreams(id))
    const options = { ...settings, id, key: request.user, onEnd: this.#endRuns && endStep }
    return (await this.runs.start({ ...request, messages, trace }, options)).isNew
  }

  async request(id: string): Promise<Request> {
    return await requestOf((await this.runs.history(id)).input as TurnInput, this.#messageStreams(id))
  }

  /** Terminates the turn unless it has ended, and waits up to `saveTimeoutMs` for `onEnd` to save its message. */
  async stop(id: string, reason: string): Promise<void> {
    const status = await this.runs.status(id).catch(ifError('not-found'))
    if (status === undefined || status.state === 'completed') return
    // An old turn was saved long ago. Its `NAME.end` run may have expired, and starting that again would save twice.
    const sinceEndMs = status.endMs === undefined ? 0 : this.#althing.world.clock.wallMs() - status.endMs
    if (sinceEndMs > this.keepMs / 2) return
    if (status.endMs === undefined) {
      // Let a first attempt to save finish, but not one that fails or hangs: the page is waiting.
      const isSaving = status.steps.some(({ name, error }) => name === endStep && error === undefined)
      if (isSaving) await this.#awaitSave((signal) => this.runs.result(id, { signal }))
      const hasStopped = await this.runs.terminate(id, { reason }).catch(ifError('not-found'))
      // The turn has completed meanwhile, so its own step has saved the message.
      if (isSaving && hasStopped !== true) return
    }
    await this.#awaitSave(async (signal) => await this.#endRuns?.run(undefined, { id, signal }))
  }

  async eraseAll(user: string, chatId: string | undefined): Promise<void> {
    const ids: string[] = []
    for await (const { id } of this.#althing.workflows.search({ name: this.#name, key: user, limit: 1_000 }))
      ids.push(id)
    for (const id of ids) {
      if (chatId !== undefined && (await this.#chatIdOf(id)) !== chatId) continue
      await this.stop(id, 'it was erased')
      await this.runs.erase(id)
    }
  }

  async close(): Promise<void> {
    for (const part of this.#closeables) await part?.close()
  }

  async #awaitSave(save: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
    const waiting = new AbortController()
    await settledWithin(this.#althing.world, save(waiting.signal), saveTimeoutMs)
    waiting.abort()
  }

  async #chatIdOf(id: string): Promise<string | undefined> {
    return ((await this.#historyOf(id))?.input as TurnInput | undefined)?.chatId
  }

  #historyOf(id: string) {
    return this.runs.history(id).catch(ifError('not-found'))
  }

  /** Erases the turn's stored messages, and stops its `onEnd`, which would write the conversation back. */
  async #eraseTurnData(id: string): Promise<void> {
    const history = await this.#historyOf(id)
    if (history?.endMs === undefined) return
    await this.stop(id, 'it was erased')
    // The terminated `NAME.end` run stays, and holds no message. Its id is taken, so a late hook cannot start it again.
    await this.#endRuns?.terminate(id, { reason: 'its turn was erased' }).catch(ifError('not-found'))
    const { messages } = history.input as TurnInput
    const streamCount = typeof messages === 'number' ? messages : 0
    for (let index = 0; index < streamCount; index++) await this.#messageStreams(id)(index).erase()
  }

  /** The streams for a large request. They are written before the turn starts, and must outlast it. */
  #messageStreams(id: string): (index: number) => LiveStream {
    return (index) =>
      this.#althing.bus.live(`${this.#name}/${id}/request/${index}`, { retention: 2 * this.keepMs })
  }

  /** The function of the workflow `NAME`. */
  async #runTurn(workflow: WorkflowContext, input: TurnInput): Promise<void> {
    const { answer, onError, onEnd } = this.#options
    const { id } = workflow
    // The spans of every replay join the trace of the request.
    const pass = passOf(workflow)
    if (pass !== undefined) pass.trace ??= input.trace
    const request = await requestOf(input, this.#messageStreams(id))
    const options = { live: this.output(id), messages: request.messages, onError }
    const chunks = await streamToPage(workflow, options, (durable) =>
      answer({ ...request, messages: [...request.messages], durable, workflow }),
    )
    if (onEnd !== undefined)
      await workflow.step(endStep, ({ key }) =>
        this.#callOnEnd(id, request, chunks, { state: 'completed', key }),
      )
  }

  /** The function of the workflow `NAME.end`. It saves what a stopped or failed turn has shown. */
  async #saveUnfinishedTurn(workflow: WorkflowContext): Promise<void> {
    const { id } = workflow
    await workflow.step(endStep, async ({ key }) => {
      const history = await this.#historyOf(id)
      // Nothing is left to do if the turn was resumed meanwhile, or if its own `onEnd` step has finished.
      if (history?.endMs === undefined) return
      if (history.steps.some(({ name, outcome }) => name === endStep && outcome === 'done')) return
      const request = await requestOf(history.input as TurnInput, this.#messageStreams(id))
      const { chunks = [], error } = (await this.output(id).read()) ?? {}
      const isStopped = history.state === 'terminated' || error === 'cancelled'
      // The SDK refuses a conversation with an approved tool call that has no result, so those get one.
      const closing = isStopped ? new OpenApprovals(request.messages, chunks).closing() : []
      const state = isStopped ? 'stopped' : 'failed'
      await this.#callOnEnd(id, request, [...chunks, ...closing], { state, key })
    })
  }

  async #callOnEnd(
    id: string,
    request: Request,
    chunks: readonly UIMessageChunk[],
    ending: Pick<ChatEnding, 'state' | 'key'>,
  ): Promise<void> {
    const sent = request.messages
    const message = await messageOf(chunks, sent, messageIdOf(id, sent))
    const earlier = continuedBy(sent)?.id === message.id ? sent.slice(0, -1) : sent
    await this.#options.onEnd?.({ ...request, ...ending, message, messages: [...earlier, message] })
  }
}
