import type { UIMessageChunk as Chunk } from 'ai'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import { maxAttemptBytes } from '../../blocks/bus/live/live-writer.ts'
import { isWording } from '../../blocks/bus/live/ui-message-encoder.ts'
import type { FunctionPass, PassWatcher, Trouble } from '../../blocks/workflows/engine/function-pass.ts'
import { housekeepingTimers } from '../../core/block/skipped-time.ts'
import { type FailureKind, failureKind } from '../../core/retries/failure-kind.ts'
import { ReplayedOutput } from '../agents/replayed-output.ts'
import { thrownBy } from '../agents/tool-step.ts'
import type { DurableStreamOptions, RetryNotice } from './stream-options.ts'
import { isData, joined, ShownChunks } from './shown-chunks.ts'
import { Snapshots } from './snapshots.ts'

/** The room that large chunks, such as pictures, leave in the stream. Small ones leave half of it, for the ending. */
const reservedBytes = 2 * 1024 * 1024
const largeBytes = 16 * 1024
const defaultErrorText = 'An error occurred.'

/** A page waits this long for its user's quota, and through this many failed replays, which take up to a minute. */
const maxQuotaWaitMs = 60_000
const maxQuietReplays = 6
const missingToolText =
  'the turn cannot go on yet: a tool that it has called may be missing, as when an MCP server is down'

const bytesOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value))

/**
 * Writes the application's UI stream to the live stream that the page reads. After a crash or retry the workflow's
 * function runs again (a new "pass") and makes the stream from its start, so this writes only what the page lacks.
 */
export class PageStream implements PassWatcher {
  hasError = false
  readonly #pass: FunctionPass
  readonly #output: ReplayedOutput<Chunk>
  readonly #onError: DurableStreamOptions['onError']
  readonly #snapshots: Snapshots
  /** The tool calls that this pass's stream has had. */
  readonly #toolCalls = new Set<string>()
  /** The type of the last `start` or `start-step` that this pass's stream has had. */
  #phase: Chunk['type'] | undefined
  #shown = new ShownChunks([])
  #messageId: string | undefined
  #defaultId: string | undefined
  #bytes = 0
  #storedReplies = 0
  #hasNewData = false
  /** The time of the last retry that the page was told of. */
  #retryAtMs: number | undefined

  constructor(pass: FunctionPass, live: LiveStream<Chunk>, onError: DurableStreamOptions['onError']) {
    this.#pass = pass
    this.#output = new ReplayedOutput(
      pass,
      live,
      joined,
      (chunk) => isWording(chunk) || this.#hasDefaultId(chunk),
    )
    this.#onError = onError
    this.#snapshots = new Snapshots(pass.world, {
      write: (chunk) => this.#addFitting(chunk),
      compact: (keep) => (this.#bytes = bytesOf(this.#output.rewrite(keep))),
    })
  }

  get chunks(): Chunk[] {
    return this.#output.chunks
  }

  /** Reads what earlier passes have written, and removes the chunks that a replay cannot match, such as errors. */
  async load(): Promise<void> {
    const stored = await this.#output.load()
    this.#shown = new ShownChunks(stored)
    const { chunks } = this.#shown
    this.#messageId = chunks.find((chunk) => chunk.type === 'start')?.messageId
    this.#bytes = bytesOf(chunks)
    this.#snapshots.continueAfter(chunks)
    if (chunks.length < stored.length) this.#output.revise(chunks)
  }

  /** Takes the next chunk of the application's stream. `messageId` is used if the stream names none. */
  take(given: Chunk, messageId: string): void {
    // A chunk shows that the function is still working, so the engine must keep its task open.
    this.#pass.touch()
    this.hasError ||= given.type === 'error'
    if ('toolCallId' in given) this.#toolCalls.add(given.toolCallId)
    if (given.type === 'start-step') this.#phase = given.type
    if (given.type === 'start') this.#phase ??= given.type
    const isDelta = given.type === 'text-delta' || given.type === 'reasoning-delta'
    // A chunk is compared and stored as the JSON that the page gets. A plain delta needs no conversion.
    const plain = isDelta && !given.providerMetadata ? given : (JSON.parse(JSON.stringify(given)) as Chunk)
    const chunk = this.#shown.missingPartOf(plain, this.#pass.hasRunSteps)
    if (chunk === undefined) return
    this.#hasNewData ||= isData(chunk)
    if (chunk.type !== 'start') return this.#snapshots.take(chunk)
    this.#defaultId = messageId
    this.#messageId ??= chunk.messageId ?? messageId
    this.#output.add({ ...chunk, messageId: this.#messageId })
  }

  /** Every replay gives the message this id. The application's ids may differ, so they are stored first. */
  #hasDefaultId(chunk: Chunk): boolean {
    return chunk.type === 'start' && chunk.messageId === this.#defaultId
  }

  /** The application's stream has ended. */
  end(): void {
    this.#snapshots.flush()
  }

  /** Waits until the chunks so far are stored. */
  flush(): Promise<void> {
    this.#snapshots.flush()
    return this.#output.flush()
  }

  hasToolCall(toolCallId: string | undefined): boolean {
    return this.#toolCalls.has(toolCallId as string)
  }

  /** Whether the stream waits for a model's reply: its first, or the one that follows this tool call. */
  isAwaiting(toolCallId: string | undefined): boolean | undefined {
    return this.#phase && (this.#phase === 'start' || this.hasToolCall(toolCallId))
  }

  /** Adds a chunk if the stream has room. Otherwise a tool's chunk loses its data, and any other is left out. */
  #addFitting(chunk: Chunk): void {
    // UTF-8 needs at most three bytes for each UTF-16 unit.
    const bytes = 'delta' in chunk ? 3 * chunk.delta.length : bytesOf(chunk)
    const reserve = bytes > largeBytes ? reservedBytes : reservedBytes / 2
    const fits = this.#bytes + bytes < maxAttemptBytes - reserve
    const fitting = fits ? chunk : shortened(chunk, `the answer has no room for ${bytes} more bytes`)
    if (fits) this.#bytes += bytes
    if (fitting !== undefined) this.#output.add(fitting)
  }

  onReply(): void {
    this.#storedReplies += 1
  }

  /** A model is about to be called, so the text of its failed attempt is taken back. */
  onAttempt(): void {
    if (this.#shown.retract(this.#storedReplies)) this.#output.revise(this.#shown.chunks)
  }

  /** Called before a step's result is stored. Its `data-*` chunks must be stored first, as a replay skips the step. */
  async stepEnding(): Promise<void> {
    // The step's last chunks may still be on their way through the application's stream.
    await new Promise<void>((resolve) => housekeepingTimers(this.#pass.world).immediate(resolve))
    this.#snapshots.flush()
    if (this.#hasNewData) await this.#output.flush()
  }

  retrying(trouble: Trouble): void {
    this.#tell(trouble)
  }

  /** Called when the workflow's function has returned or must wait. */
  async resting(trouble: Trouble | undefined): Promise<void> {
    this.#snapshots.flush()
    if (trouble !== undefined) this.#tell(trouble)
    await this.#output.close()
  }

  #tell(trouble: Trouble): void {
    const isKnown = trouble.retryAtMs !== undefined && trouble.retryAtMs === this.#retryAtMs
    this.#retryAtMs = trouble.retryAtMs
    if (!isKnown && !this.hasError) this.#output.add(this.#noticeOf(trouble))
  }

  /** The chunk that reports trouble. An `error` chunk ends the response, so a retry is a transient data part. */
  #noticeOf(trouble: Trouble): Chunk {
    const nowMs = this.#pass.world.clock.wallMs()
    const { error: thrown, retryAtMs = nowMs, bug } = trouble
    const lacksTool =
      bug?.gap?.missing.some((name) => this.#pass.recorded(name)?.effect === 'external') === true
    // The engine's own text advises a developer, and the application may show this one to its user.
    const error = lacksTool ? new Error(missingToolText, { cause: thrown }) : thrownBy(thrown)
    const kind = failureKind(thrown)
    const state = stateForPage(trouble, lacksTool ? 'outage' : kind, retryAtMs - nowMs)
    let text = defaultErrorText
    try {
      const customText: unknown = this.#onError?.(error, { state, kind })
      if (typeof customText === 'string') text = customText
    } catch {
      // The page gets the default text.
    }
    if (state !== 'retrying') return { type: 'error', errorText: text }
    const data: RetryNotice = { text, kind, retryAtMs }
    return { type: 'data-retry', transient: true, data }
  }
}

/** The page waits for trouble that is likely to pass soon by itself, whatever the state of the run. */
function stateForPage({ state, bug }: Trouble, kind: FailureKind, waitMs: number): Trouble['state'] {
  if (bug !== undefined) {
    // `answer` connects to its MCP servers in each replay. If one is down, it throws, or goes on without those tools.
    const mayPass = kind === 'outage' || kind === 'rate-limit'
    return mayPass && bug.passes <= maxQuietReplays ? 'retrying' : state
  }
  // A bad API key or an empty account is retried too, but only an operator can fix it.
  const isLasting =
    kind === 'credentials' || kind === 'credit' || (kind === 'quota' && waitMs > maxQuotaWaitMs)
  return state === 'retrying' && isLasting ? 'parked' : state
}

/** Leaves out a tool chunk's data. The chunk must stay: the page needs a tool's first chunk, and awaits its last. */
function shortened(chunk: Chunk, omitted: string): Chunk | undefined {
  if ('output' in chunk) return { ...chunk, output: { omitted } }
  if ('input' in chunk) return { ...chunk, input: { omitted } }
  return 'errorText' in chunk ? { ...chunk, errorText: chunk.errorText.slice(0, 1_000) } : undefined
}
