import type { Draft } from '../../blocks/bus/live/live-drafts.ts'
import { draftsOf, firstChunks, type StreamDrafts } from '../../blocks/bus/live/live-extensions.ts'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import type { LiveOutput } from '../../blocks/bus/live/live-types.ts'
import { isWording } from '../../blocks/bus/live/ui-message-encoder.ts'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { TaskOutput } from '../../blocks/workflows/engine/task-output.ts'
import { randomId } from '../../core/block/names.ts'
import { housekeepingTimers } from '../../core/block/skipped-time.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'

interface Writer<Chunk> {
  readonly output: LiveOutput<Chunk>
  close(): Promise<void>
}

/**
 * Writes a workflow's output to a live stream without repeating it. A "pass" is one call of the workflow's function,
 * and each replay is a new pass that continues what earlier ones wrote. A chunk is written only once the step results
 * before it are stored, so a crash never contradicts what a reader has seen.
 *
 * Pages that this process serves read a draft. It gets words at once, and any other chunk when that is stored, since a
 * page may act on it.
 */
export class ReplayedOutput<Chunk> {
  readonly #pass: FunctionPass
  readonly #live: LiveStream<Chunk>
  readonly #drafts: StreamDrafts
  /** Set if the stream is the run's `output`. */
  readonly #task: TaskOutput | undefined
  readonly #join: (first: Chunk, second: Chunk) => Chunk | undefined
  readonly #needsNoStore: (chunk: Chunk) => boolean
  /** The chunks of earlier passes, and then those of this one. */
  #chunks: Chunk[] = []
  /** Counts of the first chunks: those of earlier passes, those that `add` no longer joins, and the stored ones. */
  #kept = 0
  #fixed = 0
  #stored = 0
  /** Counts the revisions, each of which starts the stream again. `#opened` is the one that the writer has. */
  #revision = 0
  #opened: number | undefined
  #draft: (Draft & { readonly chunks: Chunk[] }) | undefined
  #writer: Writer<Chunk> | undefined
  #writing: Promise<void> | undefined
  /** Resolves after the next write. */
  #written = Promise.withResolvers<void>()
  #isShowing = false
  #mayGoAhead = true
  /** Set once the chunks are left to the run's last commit. If that declines, it stores their step results first. */
  #left: { isSaved: boolean } | undefined
  /** Ends the wait of the first write, which a short run does without. */
  readonly #hurry = Promise.withResolvers<void>()
  /** True once the writer has lost the stream. Its next write reports why. */
  #isLost = false
  #isOver: boolean
  #failure: { readonly error: unknown } | undefined

  /** `join` merges two adjacent chunks, or returns `undefined` if they must stay apart. `needsNoStore` finds words. */
  constructor(
    pass: FunctionPass,
    live: LiveStream<Chunk>,
    join: (first: Chunk, second: Chunk) => Chunk | undefined,
    needsNoStore: (chunk: Chunk) => boolean = isWording,
  ) {
    this.#pass = pass
    this.#live = live
    this.#drafts = live[draftsOf]()
    this.#task = pass.outputOf(live.name)
    this.#join = join
    this.#needsNoStore = needsNoStore
    this.#isOver = pass.isDry
    if (!pass.isDry) pass.over.addEventListener('abort', () => this.#stop())
  }

  get chunks(): Chunk[] {
    return [...this.#chunks]
  }

  /** Returns the chunks of earlier passes. */
  async load(): Promise<readonly Chunk[]> {
    const kept = this.#pass.isFirst || this.#isOver ? [] : ((await this.#live.read())?.chunks ?? [])
    this.#chunks = [...kept]
    this.#kept = this.#fixed = this.#stored = kept.length
    return kept
  }

  /** Replaces the chunks of earlier passes. Followers get a `reset`. */
  revise(kept: readonly Chunk[]): void {
    this.#replace(kept, this.#chunks.slice(this.#kept))
  }

  /** Replaces all chunks by those that `keep` selects from them, and returns these. Followers get a `reset`. */
  rewrite(keep: (chunks: readonly Chunk[]) => ReadonlySet<Chunk>): Chunk[] {
    const wanted = keep(this.chunks)
    const within = (from: number, to?: number) =>
      this.#chunks.slice(from, to).filter((each) => wanted.has(each))
    this.#replace(within(0, this.#kept), within(this.#kept))
    return this.chunks
  }

  add(chunk: Chunk): void {
    const last = this.#chunks.length - 1
    const joined = last < this.#fixed ? undefined : this.#join(this.#chunks[last] as Chunk, chunk)
    if (joined === undefined) this.#chunks.push(chunk)
    else this.#chunks[last] = joined
    const mayGoAhead = this.#drafts.hasReaders() && this.#needsNoStore(chunk)
    if (mayGoAhead) this.#showSoon()
    else this.#hurry.resolve()
    this.#startWriting()
  }

  /** Waits until the added chunks are written. Never rejects. */
  async flush(): Promise<void> {
    this.#hurry.resolve()
    await this.#writing
  }

  /** Leaves a short run's chunks to its last commit. Rejects if chunks were lost, unless another writer has the stream. */
  async close(): Promise<void> {
    if (this.#isShowing) this.#extendDraft()
    const task = this.#task
    if (task === undefined) return await this.#closeWriter().finally(() => this.#stop())
    // The page stays with the draft, since the run's last commit may end the stream.
    task.onClosed = (hasEnded) => {
      if (hasEnded && this.#draft) this.#drafts.show({ ...this.#draft, state: 'ended' })
      this.#stop()
    }
    const chunks = this.#draft?.chunks
    if (!task.isUntouched || chunks?.length !== this.#chunks.length) return await this.#closeWriter()
    const left = (this.#left = { isSaved: false as boolean })
    const flush = (isSaved: boolean): Promise<void> => {
      left.isSaved = isSaved
      return this.#closeWriter()
    }
    task.left = { content: { token: this.#pass.token, chunks }, flush }
  }

  async #closeWriter(): Promise<void> {
    await this.flush()
    this.#isOver = true
    await this.#writer?.close()
    if (this.#failure !== undefined) throw this.#failure.error
  }

  #stop(): void {
    this.#isOver = true
    this.#hurry.resolve()
    this.#withdraw()
  }

  #withdraw(): void {
    if (this.#draft !== undefined) this.#drafts.withdraw(this.#draft)
    this.#draft = undefined
  }

  #replace(kept: readonly Chunk[], added: readonly Chunk[]): void {
    this.#chunks = [...kept, ...added]
    this.#kept = kept.length
    this.#fixed = this.#chunks.length
    this.#stored = 0
    this.#revision += 1
    this.#withdraw()
    this.#hurry.resolve()
    this.#startWriting()
  }

  /** Chunks that are left to the run's last commit are stored with that, or follow its refusal. */
  readonly #settle = async (): Promise<void> => {
    this.#mayGoAhead = false
    if (this.#left !== undefined) return
    const shown = this.#draft?.chunks.length ?? 0
    this.#hurry.resolve()
    while (this.#stored < shown && this.#writing !== undefined)
      await Promise.race([this.#writing, this.#written.promise])
  }

  /** The words of one turn of the event loop go out together. */
  #showSoon(): void {
    if (this.#isShowing) return
    this.#isShowing = true
    housekeepingTimers(this.#pass.world).immediate(() => {
      this.#isShowing = false
      this.#extendDraft()
    })
  }

  /** A revised stream has no draft until it is stored. */
  #extendDraft(): void {
    if (this.#isOver || this.#isLost || this.#revision !== (this.#opened ?? 0)) return
    const draft = (this.#draft ??= {
      id: randomId(this.#pass.world),
      state: 'open',
      chunks: [],
      settle: this.#settle,
    })
    for (let at = draft.chunks.length; at < this.#chunks.length; at++) {
      const chunk = this.#chunks[at] as Chunk
      if (at >= this.#stored && !(this.#mayGoAhead && this.#needsNoStore(chunk))) break
      draft.chunks.push(chunk)
    }
    this.#fixed = Math.max(this.#fixed, draft.chunks.length)
    this.#drafts.show(draft)
  }

  #startWriting(): void {
    if (!this.#isOver) this.#writing ??= this.#writeAll()
  }

  /** Writes until nothing is left. The stream paces its writes, and `add` joins the chunks that arrive meanwhile. */
  async #writeAll(): Promise<void> {
    try {
      if (this.#task?.isUntouched) await Promise.race([this.#hurry.promise, this.#task.due])
      if (this.#left !== undefined) await this.#hurry.promise
      if (!this.#isOver) await this.#task?.matched()
      while (!this.#isOver && (this.#stored < this.#chunks.length || this.#opened !== this.#revision))
        await this.#writeNext()
    } catch (error) {
      this.#stop()
      if (!isAlthingError(error, 'stale-token')) this.#failure = { error }
    }
    this.#writing = undefined
  }

  async #writeNext(): Promise<void> {
    const revision = this.#revision
    const count = (this.#fixed = this.#chunks.length)
    // A revised stream is replaced in one step. One that an earlier pass has begun opens with the chunks that it has.
    const from = this.#opened === revision || (revision === 0 && this.#stored > 0) ? this.#stored : count
    const next = this.#chunks.slice(from, count)
    const first = this.#opened === revision ? undefined : this.#chunks.slice(0, from)
    if (this.#left?.isSaved !== true) await this.#pass.stored()
    if (first !== undefined) await this.#open(first)
    this.#opened = revision
    const { write, flush } = (this.#writer as Writer<Chunk>).output
    for (const chunk of next) write(chunk)
    await flush()
    if (revision !== this.#revision) return
    this.#stored = count
    this.#written.resolve()
    this.#written = Promise.withResolvers()
    this.#extendDraft()
  }

  /** Replaces the stream's content with these chunks. `produce` stays open until `close` is called. */
  async #open(chunks: readonly Chunk[]): Promise<void> {
    await this.#writer?.close()
    const { token, over: signal } = this.#pass
    const owner = { token, signal, [firstChunks]: chunks }
    const opened = Promise.withResolvers<LiveOutput<Chunk>>()
    const closing = Promise.withResolvers<void>()
    const onLost = (): void => {
      this.#isLost = true
      this.#withdraw()
      closing.resolve()
    }
    const work = async (output: LiveOutput<Chunk>): Promise<void> => {
      output.signal.addEventListener('abort', onLost)
      opened.resolve(output)
      await closing.promise
      output.signal.removeEventListener('abort', onLost)
    }
    const closed = this.#live.produce(owner, work, { end: false }).catch(opened.reject)
    this.#writer = { output: await opened.promise, close: () => (closing.resolve(), closed) }
  }
}
