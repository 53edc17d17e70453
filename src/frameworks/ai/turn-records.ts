// Stores a turn's request, and reads back what the turn has left: its conversation, its answer and how it has ended.
import type { UIMessage, UIMessageChunk } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import {
  minSharedChars,
  SharedTexts,
  type TextCommit,
  type TextPlace,
  textPlaces,
} from '../../blocks/bus/live/shared-texts.ts'
import type { Workflow } from '../../blocks/workflows/api/workflow.ts'
import { isAbsent } from '../../core/block/key-operations.ts'
import { ifError, refusal } from '../../core/contracts/errors.ts'
import { activeTrace } from '../agents/active-trace.ts'
import type { ChatEnding, ChatRequest } from './chat-options.ts'
import type { ChatState } from './chat-state.ts'
import { messageIdOf } from './durable-stream.ts'
import { withKnownCalls } from './known-calls.ts'
import { isOpen } from './turn-list.ts'
import { messageOf, OpenApprovals } from './ui-message.ts'

export type TurnRequest = ChatRequest<UIMessage, unknown>

export interface StoredMessages {
  /** JSON text, or the number of streams that hold a longer text. */
  readonly messages: string | number
  /** Set if the stream shares its pages with other turns. It identifies the text. */
  readonly use?: string | undefined
}

/** The input of a turn's workflow. */
export interface TurnInput extends Omit<TurnRequest, 'messages'>, StoredMessages {
  /** True if `messages` has only the new message. The turn then loads the conversation when it begins. */
  readonly loads?: true | undefined
  /** The turn that was still finishing its approved calls when this one was added. `messages` lacks their results. */
  readonly after?: string | undefined
  /** The request's W3C `traceparent`. */
  readonly trace?: string | undefined
}

/** A turn's input, and the writes that must go with its start. */
export interface NewTurn {
  readonly input: TurnInput
  readonly commit: TextCommit | undefined
}

/** The result of the step that loads the conversation. */
export interface Loaded extends StoredMessages {
  /** True if a steering message was already waiting. Its turn answers both. */
  readonly isSteered?: true | undefined
}

/** What an ended turn has left. */
export interface TurnRecord {
  /** Its `messages` are the conversation, unless the turn `mustLoad` that. */
  readonly request: TurnRequest
  readonly answer: UIMessage
  readonly state: ChatEnding['state']
  readonly loads: boolean
  readonly mustLoad: boolean
  /** The names of the saving steps that have succeeded. */
  readonly saves: readonly string[]
  /** When the run ended, if one of its saves was in flight then. */
  readonly cutSaveMs?: number | undefined
  /** Set if the request's `messages` are in a shared stream. */
  readonly sharedAt?: TextPlace | undefined
}

export const steps = { load: 'loadMessages', message: 'onMessage', end: 'onEnd' } as const

const isSave = ({ name }: { readonly name: string }): boolean => name === steps.message || name === steps.end

/** The most that a run's input or a step's result takes, and the most of the application's own fields beside that. */
const maxInlineChars = 4 * 1024 * 1024
const maxFieldsChars = 512 * 1024
/** A few texts stay in memory until their turns begin, which then need not read them back. */
const maxFresh = { count: 16, chars: 1024 * 1024 }

export class TurnRecords {
  readonly texts: SharedTexts
  readonly #althing: Althing
  readonly #name: string
  readonly #keepMs: number
  readonly #state: ChatState
  readonly #runs: Workflow<TurnInput, string>
  /** By their `use`, oldest first. */
  readonly #freshTexts = new Map<string, string>()

  constructor(althing: Althing, name: string, keepMs: number, state: ChatState) {
    this.texts = new SharedTexts({ store: althing.raw, world: althing.world }, name, keepMs)
    this.#althing = althing
    this.#name = name
    this.#keepMs = keepMs
    this.#state = state
    this.#runs = althing.workflows.open(name)
  }

  output(id: string): LiveStream<UIMessageChunk> {
    return this.#althing.bus.live(`${this.#name}/${id}`, { retention: this.#keepMs })
  }

  /** `isRetry`: the start of this turn has been refused before. */
  async newTurn(
    id: string,
    request: TurnRequest,
    { loads, after }: { readonly loads: boolean } & Pick<TurnInput, 'after'>,
    isRetry: boolean,
  ): Promise<NewTurn> {
    const trace = activeTrace()
    const hasRoom = JSON.stringify([request.body, request.context]).length < maxFieldsChars
    const text = JSON.stringify(request.messages)
    const fits = hasRoom && text.length <= maxInlineChars
    const { stored, commit } = await this.#prepare(id, 'request', { request, text }, fits, isRetry)
    return { input: { ...request, ...stored, trace, loads: loads || undefined, after }, commit }
  }

  async requestOf(id: string, input: TurnInput): Promise<TurnRequest> {
    const { user, chatId, body, context } = input
    const sent = await this.restore(id, 'request', input)
    const messages = input.after === undefined ? sent : await this.withCallsOf(input.after, sent)
    return { user, chatId, body, context, messages }
  }

  /** Gives these messages the tool calls as this turn has left them, where that is newer. */
  async withCallsOf(id: string, messages: UIMessage[]): Promise<UIMessage[]> {
    const record = await this.read(id)
    return record ? withKnownCalls(messages, [...record.request.messages, record.answer]) : messages
  }

  /** Whether the turn's stream lacks the result of an approved call, and may still get it. */
  async runsApprovedCall(id: string): Promise<boolean> {
    const [request, shown] = await Promise.all([this.request(id), this.output(id).read()])
    const chunks = shown?.chunks ?? []
    return chunks.at(-1)?.type !== 'error' && new OpenApprovals(request?.messages ?? [], chunks).isRunning
  }

  /** The request of a stored turn. */
  async request(id: string): Promise<TurnRequest | undefined> {
    const input = await this.input(id)
    return input && (await this.requestOf(id, input))
  }

  async input(id: string): Promise<TurnInput | undefined> {
    return (await this.#history(id))?.input as TurnInput | undefined
  }

  /** Resolves with `undefined` if the turn has expired or was erased. */
  async read(id: string): Promise<TurnRecord | undefined> {
    const history = await this.#history(id)
    if (history === undefined) return undefined
    const input = history.input as TurnInput
    const done = history.steps.filter(({ outcome }) => outcome === 'done')
    const loaded = done.find(({ name }) => name === steps.load)?.result as Loaded | undefined
    const loads = input.loads === true
    const sent = await this.requestOf(id, input)
    const messages = loads && loaded ? await this.restore(id, 'conversation', loaded) : sent.messages
    const { chunks = [], error } = (await this.output(id).read()) ?? {}
    const isStopped = history.state === 'terminated' || error === 'cancelled'
    const isComplete = history.state === 'completed' || history.endMs === undefined
    // The SDK refuses a conversation with an approved tool call that has no result, so those get one.
    const closing = isStopped ? new OpenApprovals(messages, chunks).closing() : []
    const isShared = (loaded ?? input).use !== undefined && input.after === undefined
    return {
      request: { ...sent, messages },
      answer: await messageOf([...chunks, ...closing], messages, messageIdOf(id, messages)),
      state: isComplete ? 'completed' : isStopped ? 'stopped' : 'failed',
      loads,
      mustLoad: loads && loaded === undefined,
      saves: done.filter(isSave).map(({ name }) => name),
      cutSaveMs: history.steps.some((step) => isSave(step) && step.outcome === undefined)
        ? history.endMs
        : undefined,
      sharedAt: isShared ? (loaded ? 'conversation' : 'request') : undefined,
    }
  }

  /** A record as JSON. It leaves out shared messages, which are kept until their turn is saved. */
  copyOf(record: TurnRecord): string {
    return JSON.stringify(
      record.sharedAt ? { ...record, request: { ...record.request, messages: [] } } : record,
    )
  }

  /** Resolves with `undefined` if the turn was erased. */
  async fromCopy(id: string, copy: string): Promise<TurnRecord | undefined> {
    const record = JSON.parse(copy) as TurnRecord
    if (record.sharedAt === undefined) return record
    const messages = await this.restore(id, record.sharedAt, { messages: 1 }).catch(ifError('not-found'))
    return messages && { ...record, request: { ...record.request, messages } }
  }

  /** Stores the conversation that a turn has loaded. An attempt never replaces the stream of another. */
  async storeLoaded(id: string, request: TurnRequest): Promise<StoredMessages> {
    const { raw: store } = this.#althing
    const text = JSON.stringify(request.messages)
    const fits = text.length <= maxInlineChars
    const isFirst = isAbsent(this.texts.headKey(id, 'conversation'))
    for (let isRetry = false; text.length >= minSharedChars; isRetry = true) {
      // An erasure first takes the turn off the list. Nothing may be written outside its run after that.
      const { list, compare } = await this.#state.read(this.#state.keyOf(request))
      if (fits && !list.some((turn) => turn.id === id)) break
      const { stored, commit } = await this.#prepare(id, 'conversation', { request, text }, fits, isRetry)
      if (commit === undefined) break
      const txn = { compare: [...commit.compare, ...compare, isFirst], then: commit.then }
      if ((await store.txn(txn)).succeeded) return stored
      if (isRetry && fits) break
      if (isRetry && !(await store.txn({ compare: [isFirst] })).succeeded) return { messages: 1 }
    }
    return { messages: text }
  }

  async restore(id: string, place: TextPlace, { messages, use = '' }: StoredMessages): Promise<UIMessage[]> {
    const known = typeof messages === 'string' ? messages : this.#freshTexts.get(use)
    this.#freshTexts.delete(use)
    let text = known ?? ''
    for (let index = 0; known === undefined && index < (messages as number); index++) {
      const part = await this.#stream(id, place, index).read()
      if (part?.state !== 'ended' || part.error !== undefined)
        throw refusal('not-found', "the messages of this turn have expired; raise the chat's keepFor")
      text += part.chunks.join('')
    }
    return JSON.parse(text) as UIMessage[]
  }

  /** Erases the streams of a turn's long messages. */
  async erase(id: string): Promise<void> {
    for (const place of textPlaces)
      for (let index = 0; (await this.#stream(id, place, index).read()) !== undefined; index++)
        await this.#stream(id, place, index).erase()
  }

  /** Deletes the shared messages of the turns that have expired, and are saved. */
  sweep(nowMs: number, signal: AbortSignal): Promise<void> {
    const isNeeded = async ({ run, group }: { readonly run: string; readonly group: string }) =>
      (await this.#runs.status(run, { signal }).catch(ifError('not-found'))) !== undefined ||
      (await this.#state.read(group)).list.some((turn) => turn.id === run && isOpen(turn))
    return this.texts.sweep(isNeeded, nowMs, signal)
  }

  async #prepare(
    run: string,
    place: TextPlace,
    { request, text }: { readonly request: TurnRequest; readonly text: string },
    fits: boolean,
    isRetry: boolean,
  ) {
    // An edit, a regeneration or an approval changes the last message.
    const stableChars = text.length - JSON.stringify(request.messages.slice(-1)).length
    const isRequired = !fits
    const user = { owner: request.user, group: this.#state.keyOf(request), run }
    const commit = await this.texts.prepare({ ...user, place, text, stableChars, isRequired, isRetry })
    const use = commit?.use
    if (use !== undefined && text.length <= maxFresh.chars) this.#freshTexts.set(use, text)
    if (this.#freshTexts.size > maxFresh.count)
      this.#freshTexts.delete(this.#freshTexts.keys().next().value as string)
    const stored: StoredMessages = use === undefined ? { messages: text } : { messages: 1, use }
    return { stored, commit }
  }

  #history(id: string) {
    return this.#runs.history(id).catch(ifError('not-found'))
  }

  #stream(id: string, place: TextPlace, index: number): LiveStream {
    return this.#althing.bus.live(`${this.#name}/${id}/${place}/${index}`)
  }
}
