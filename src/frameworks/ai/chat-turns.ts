// The workflows of a chat. A completed turn hands its message over in its last step, before the page sees the end.
// Any other ending starts a run of `NAME.end` with the turn's id, so it is handed over once, whoever notices it.
import type { UIMessage, UIMessageChunk } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import { passOf } from '../../blocks/workflows/engine/function-pass.ts'
import type { WorkflowContext } from '../../blocks/workflows/engine/workflow-context.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { settledWithin } from '../../core/contracts/waiting.ts'
import type { ChatEnding, ChatOptions, ChatRequest } from './chat-options.ts'
import { requestOf, storeMessages, type TurnInput } from './chat-request.ts'
import { messageIdOf, streamToPage } from './durable-stream.ts'
import { continuedBy, messageOf, OpenApprovals } from './ui-message.ts'

type Request = ChatRequest<UIMessage, unknown>

const endStep = 'onEnd'
/** The user's next message waits this long for the previous answer to be saved. */
const handoverMs = 10_000

export class ChatTurns {
  readonly runs: Workflow<TurnInput, void>
  readonly keepMs: number
  readonly #althing: Althing
  readonly #name: string
  readonly #options: ChatOptions<UIMessage, unknown>
  readonly #ends: Workflow<void, void> | undefined
  readonly #parts: ({ close(): Promise<void> } | undefined)[]

  constructor(althing: Althing, name: string, options: ChatOptions<UIMessage, unknown>) {
    const { keepFor = '1d', concurrency = 1_000, worker = true, perKey, replace, onEnd } = options
    this.keepMs = durationArgument('keepFor', keepFor, 1_000)
    this.#althing = althing
    this.#name = name
    this.#options = options
    const take = worker
      ? (workflow: WorkflowContext, input: TurnInput) => this.#take(workflow, input)
      : undefined
    const end = worker ? (workflow: WorkflowContext) => this.#endEarly(workflow) : undefined
    const output = (id: string) => this.output(id)
    this.runs = althing.workflows.open(name, take, { keepFor, replace, concurrency, perKey, output })
    this.#ends = onEnd && althing.workflows.open<void, void>(`${name}.end`, end, { keepFor, replace })
    const hook =
      worker && onEnd
        ? this.runs.onEnd(
            endStep,
            ({ id, state }) => state !== 'completed' && this.#ends?.start(undefined, { id }),
          )
        : undefined
    this.#parts = [this.runs, hook, this.#ends]
    const erase = this.runs.erase.bind(this.runs)
    this.runs.erase = async (id, call) => (await this.#eraseBelongings(id), await erase(id, call))
  }

  output(id: string): LiveStream<UIMessageChunk> {
    return this.#althing.bus.live(`${this.#name}/${id}`, { retention: this.keepMs })
  }

  async start(
    id: string,
    request: Request,
    more: { readonly trace: string | undefined; readonly tags: string[]; readonly delay: '1m' | undefined },
  ): Promise<boolean> {
    const messages = await storeMessages(request.messages, this.#messageStreams(id))
    const options = {
      id,
      key: request.user,
      tags: more.tags,
      delay: more.delay,
      onEnd: this.#ends && endStep,
    }
    return (await this.runs.start({ ...request, messages, trace: more.trace }, options)).isNew
  }

  async request(id: string): Promise<Request> {
    return await requestOf((await this.runs.history(id)).input as TurnInput, this.#messageStreams(id))
  }

  /** Ends the turn unless it is over, and waits a while for its message to be saved. */
  async stop(id: string, reason: string): Promise<void> {
    const status = await this.runs.status(id).catch(ifError('not-found'))
    if (status === undefined || status.state === 'completed') return
    // A failed turn is kept for longer than the run that has handed it over.
    if (this.#althing.world.clock.wallMs() - (status.endMs ?? Infinity) > this.keepMs / 2) return
    if (status.endMs === undefined) {
      // A save that fails or hangs must not hold the page.
      const isSaving = status.steps.some(({ name, error }) => name === endStep && error === undefined)
      if (isSaving) await this.#awaitSave((signal) => this.runs.result(id, { signal }))
      const hasStopped = await this.runs.terminate(id, { reason }).catch(ifError('not-found'))
      if (isSaving && hasStopped !== true) return
    }
    await this.#awaitSave(async (signal) => await this.#ends?.run(undefined, { id, signal }))
  }

  async eraseAll(key: string, chatId: string | undefined): Promise<void> {
    const ids: string[] = []
    let cursor: string | undefined
    do {
      const page = await this.#althing.workflows.search({ name: this.#name, key, cursor, limit: 1_000 })
      ids.push(...page.runs.map(({ id }) => id))
      cursor = page.cursor
    } while (cursor !== undefined)
    for (const id of ids) {
      if (chatId !== undefined && (await this.#inputOf(id))?.chatId !== chatId) continue
      await this.stop(id, 'it was erased')
      await this.runs.erase(id)
    }
  }

  async close(): Promise<void> {
    for (const part of this.#parts) await part?.close()
  }

  async #awaitSave(save: (signal: AbortSignal) => Promise<unknown>): Promise<void> {
    const waiting = new AbortController()
    await settledWithin(this.#althing.world, save(waiting.signal), handoverMs)
    waiting.abort()
  }

  async #inputOf(id: string): Promise<TurnInput | undefined> {
    return (await this.runs.history(id).catch(ifError('not-found')))?.input as TurnInput | undefined
  }

  /** An `onEnd` that ran after the erasure would write the conversation back. */
  async #eraseBelongings(id: string): Promise<void> {
    const history = await this.runs.history(id).catch(ifError('not-found'))
    if (history?.endMs === undefined) return
    await this.stop(id, 'it was erased')
    // The ended run stays, and holds no message. So a late hook cannot start it again.
    await this.#ends?.terminate(id, { reason: 'its turn was erased' }).catch(ifError('not-found'))
    const { messages } = history.input as TurnInput
    for (let at = 0; typeof messages === 'number' && at < messages; at++)
      await this.#messageStreams(id)(at).erase()
  }

  /** They are written before their turn starts, and must outlast it. */
  #messageStreams(id: string): (at: number) => LiveStream {
    return (at) => this.#althing.bus.live(`${this.#name}/${id}/request/${at}`, { retention: 2 * this.keepMs })
  }

  async #take(workflow: WorkflowContext, input: TurnInput): Promise<void> {
    const { answer, onError, onEnd } = this.#options
    const { id } = workflow
    const pass = passOf(workflow)
    if (pass !== undefined) pass.trace ??= input.trace
    const request = await requestOf(input, this.#messageStreams(id))
    const options = { live: this.output(id), messages: request.messages, onError }
    const chunks = await streamToPage(workflow, options, (durable) =>
      answer({ ...request, messages: [...request.messages], durable, workflow }),
    )
    if (onEnd !== undefined)
      await workflow.step(endStep, ({ key }) =>
        this.#handOver(id, request, chunks, { state: 'completed', key }),
      )
  }

  async #endEarly(workflow: WorkflowContext): Promise<void> {
    const { id } = workflow
    await workflow.step(endStep, async ({ key }) => {
      const history = await this.runs.history(id).catch(ifError('not-found'))
      // It may have completed, or have been resumed, since its end was noticed.
      if (
        history?.endMs === undefined ||
        history.steps.some(({ name, outcome }) => name === endStep && outcome === 'done')
      )
        return
      const request = await requestOf(history.input as TurnInput, this.#messageStreams(id))
      const { chunks = [], error } = (await this.output(id).read()) ?? {}
      const isStopped = history.state === 'terminated' || error === 'cancelled'
      const closing = isStopped ? new OpenApprovals(request.messages, chunks).closing() : []
      await this.#handOver(id, request, [...chunks, ...closing], {
        state: isStopped ? 'stopped' : 'failed',
        key,
      })
    })
  }

  async #handOver(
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
