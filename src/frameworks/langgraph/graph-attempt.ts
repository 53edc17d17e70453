// Decides when the checkpoints of a durable graph are stored (docs/design/agents.md#a-graph-is-one-step). The graph
// is one workflow step. After a crash, the next attempt resumes it without input, which LangGraph treats as a
// person's consent to an interrupt. So a checkpoint is held until the graph moves past it, and interrupts and errors
// are stored only together with the run's output. A subgraph's namespace is `PARENT|NODE:TASK`; the root's is empty.
import type { RunnableConfig } from '@langchain/core/runnables'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import type { LiveOutput } from '../../blocks/bus/live/live-types.ts'
import type { FunctionPass } from '../../blocks/workflows/engine/function-pass.ts'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { insist } from '../../core/block/insist.ts'
import { stepLife, type WithStepLife } from '../../core/block/step-origin.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { idsIn, type Pause, pauseKey } from './answers.ts'
import { cachedMark, chunkDigest, retriedMark } from './graph-output.ts'
import { type Entry, PackedChunks } from './packed-chunks.ts'
import { type Change, changeOf, type Owner, type Thread, type ThreadParts } from './thread.ts'
import type { Tree } from './value-codec.ts'

export const attemptKey = '__althing_attempt'
/** Beyond this many in one step of the root graph, a retry may repeat an update. */
const maxUpdates = 1_000

export function attemptIn({ configurable }: RunnableConfig): GraphAttempt | undefined {
  const attempt = configurable?.[attemptKey] as GraphAttempt | undefined
  return attempt?.threadId === configurable?.['thread_id'] ? attempt : undefined
}

/** How far a run has got. It is stored in the run's thread, with the run's output as its value. */
export interface Progress {
  /** True once the run's input is in a stored checkpoint. */
  readonly hasBegun: boolean
  /** How many parts of the live stream belong to stored checkpoints. */
  readonly parts: number
  readonly isDone: boolean
  /** LangChain's `run_id` of the graph, as the stream's events have it. */
  readonly traceId?: string | undefined
  /** The digests of the updates that those parts have since the root graph's last checkpoint. */
  readonly updates?: readonly string[] | undefined
}

interface AttemptContext extends Pick<ThreadParts, 'world' | 'codec'> {
  readonly threadId: string
  readonly thread: Thread
  readonly live: LiveStream<unknown>
  readonly step: RunningStep & WithStepLife
  readonly mayPack?: boolean | undefined
  readonly pass: Pick<FunctionPass, 'isFirst' | 'rerunId' | 'outputOf'>
}

/** The entries after a promise wait for it. */
type Shown = Entry | Promise<void>
type Part = { readonly chunks: ReadableStreamDefaultController<Shown>; readonly written: Promise<void> }

export class GraphAttempt {
  readonly threadId: string
  /** The key of its {@link Progress}. */
  readonly key: string
  /** Fires if a commit fails. A tool node would otherwise pass that error on to the model. */
  readonly stopped: LinkedSignal
  /** See {@link Progress}. The first attempt sets it. */
  traceId: string | undefined
  /** See {@link Pause}. A run that fails leaves none, so that its answer can be sent again. */
  answered: readonly string[] = []
  /** True if the stream has updates or values. They follow their task's writes, which then get a commit of their own. */
  showsState = false
  /** True while this attempt has created the thread, and stored nothing in it. */
  isThreadEmpty = false
  /** The run's output, once that is stored. */
  output: Tree | undefined
  readonly #context: AttemptContext
  readonly #owner: Owner
  /** The checkpoints that are held back, by namespace. */
  readonly #held = new Map<string, Promise<Change>[]>()
  /** The namespaces in which this attempt has made a checkpoint. */
  readonly #advanced = new Set<string>()
  readonly #finalChanges: Promise<Change>[] = []
  readonly #ready: Promise<Change>[] = []
  #saved: Promise<void> = Promise.resolve()
  #shown: Promise<void> = Promise.resolve()
  /** See {@link Progress}. */
  #updates: string[] = []
  /** Those of earlier attempts, which the graph may repeat. Set only in a retry, until the root graph moves on. */
  #earlierUpdates: string[] | undefined
  #hasBegun = false
  #parts = 0
  #part: Part | undefined
  #packed: PackedChunks | undefined
  /** The ids of the interrupts that its tasks have raised. */
  readonly #interrupts = new Set<string>()
  /** How many of them the thread's {@link Pause} has. Unset until the stream shows a pause. */
  #noted: number | undefined

  constructor(context: AttemptContext) {
    const { step, threadId } = context
    this.threadId = threadId
    this.key = `r/${encodeURIComponent(step.key)}`
    this.stopped = new LinkedSignal([step.signal])
    this.#context = context
    this.#owner = [step.key, step.token, step.attempt]
  }

  /** Fences all earlier attempts, and returns how far they got. Tokens order only the attempts of one run. */
  async claim(isRunning: () => Promise<boolean>): Promise<Progress | undefined> {
    const { thread, pass } = this.#context
    const [run, token, attempt] = this.#owner
    let isRetry = false
    await thread.commit([], async (owner) => {
      const [ownerRun, ownerToken = 0, ownerAttempt = 0] = owner ?? []
      const isLaterAttempt = token > ownerToken || (token === ownerToken && attempt >= ownerAttempt)
      const isNewest = ownerRun === run ? isLaterAttempt : await isRunning()
      isRetry ||= ownerRun === run && String(owner) !== String(this.#owner)
      this.isThreadEmpty = thread.isAbsent
      return isNewest ? this.#owner : Promise.reject(takenOver())
    })
    const isFirst = pass.isFirst && pass.rerunId === undefined && attempt === 1 && !isRetry
    const progress = isFirst ? undefined : (await thread.read<Progress>(this.key))?.about
    this.#hasBegun = progress?.hasBegun ?? false
    this.#parts = progress?.parts ?? 0
    this.traceId = progress?.traceId
    this.#updates = [...(progress?.updates ?? [])]
    if (isRetry) this.#earlierUpdates = [...this.#updates]
    return progress
  }

  /** Leaves the attempt out of the configs that the modes `checkpoints` and `debug` stream. */
  toJSON(): undefined {}

  /** Holds a checkpoint back. It ends a step of the graph, so the held checkpoints of its subgraphs can be stored. */
  hold(namespace: string, checkpoint: Promise<Change>): Promise<unknown> {
    const subgraphPrefix = namespace === '' ? '' : `${namespace}|`
    this.#ready.push(...this.#take((held) => held !== namespace && held.startsWith(subgraphPrefix)))
    this.#advanced.add(namespace)
    this.#held.set(namespace, [...(this.#held.get(namespace) ?? []), checkpoint])
    return checkpoint
  }

  /** Queues a task's writes. Unless the graph has to wait for them, they share a commit with the next checkpoint. */
  write(
    namespace: string,
    task: string,
    writes: [string, unknown][],
    change: Promise<Change>,
  ): Promise<unknown> {
    const channels = writes.map(([channel]) => channel)
    for (const [channel, value] of writes)
      if (channel === '__interrupt__') for (const id of idsIn(value)) this.#interrupts.add(id)
    // The task's subgraphs have ended too. One with `checkpointer: true` has no task in its namespace.
    const isSubgraphOfTask = (held: string) =>
      held.includes(task) || (held > namespace && !held.includes(':'))
    if (channels.includes('__interrupt__') || channels.includes('__error__')) {
      this.#finalChanges.push(change)
      return change
    }
    const saved = this.#save([...this.#take((held) => held === namespace || isSubgraphOfTask(held)), change])
    saved.catch(() => {})
    return this.showsState ? saved : change
  }

  /** Stores the namespace's held checkpoints. A node may start once this resolves. */
  release(namespace: string): Promise<void> {
    return this.#save(this.#take((held) => held === namespace))
  }

  /** Whether a later attempt would resume the namespace further on than this one did. */
  resumesIn(namespace: string): boolean {
    return this.#advanced.has(namespace)
  }

  /** Lets a serverless call stop the graph. Call it only while no node runs. */
  async rest(): Promise<void> {
    // A node that has just ended queues its writes in this turn.
    await this.#nextTurn()
    await this.#saved
    this.#context.step[stepLife]?.().checkpoint(true)
  }

  async recall(key: string): Promise<unknown[] | undefined> {
    const { thread, world } = this.#context
    const found = await this.#stopOnError(insist(world, this.stopped.signal, () => thread.read(key)))
    return found?.values
  }

  remember(key: string, values: readonly unknown[]): Promise<void> {
    const change = { key, about: 0, values: values.map((value) => [value] as const) }
    return this.#save([changeOf(this.#context.codec, change)])
  }

  /** Writes to the live stream. An update waits until it is stored, since a node that runs again may return another. */
  show(entry: Entry, isUpdate = false): void {
    const turn = Promise.all([this.#shown, isUpdate && this.#saved])
    const append = () => (isUpdate ? this.#appendUpdate(entry) : this.#append(entry))
    this.#shown = this.#stopOnError(turn.then(append))
  }

  #appendUpdate({ kind, text }: Entry): void {
    const digest = chunkDigest(text)
    const earlier = text.includes(cachedMark) ? this.#earlierUpdates : undefined
    if (earlier?.includes(digest)) return void earlier.splice(earlier.indexOf(digest), 1)
    if (this.#updates.length < maxUpdates) this.#updates.push(digest)
    this.#append({ kind, text: earlier ? text.replace(cachedMark, retriedMark) : text })
  }

  #append(entry: Entry): void {
    const { chunks } = (this.#part ??= this.#openPart())
    // A reader may answer at once, so the thread first notes the pause. A breakpoint has no id, but has this field.
    const isPaused = this.#interrupts.size > 0 || entry.text.includes('"__interrupt__":')
    if (isPaused && this.#noted !== this.#interrupts.size) {
      this.#noted = this.#interrupts.size
      const stored = this.#pause([...this.#interrupts]).then((change) => this.#store([change]))
      chunks.enqueue(this.#stopOnError(stored))
    }
    chunks.enqueue(entry)
  }

  /** Ends the attempt once the queued writes are stored. Nothing that a node does afterwards counts. */
  async stop(reason: unknown): Promise<void> {
    await this.#saved.catch(() => {})
    this.stopped.abort(reason)
  }

  /** Stores all that is left. Without an output the graph has failed, and its input is used up if a node saw it. */
  async finish(output?: readonly [unknown]): Promise<void> {
    const changes = [...this.#ready.splice(0), ...this.#take(() => true), ...this.#finalChanges.splice(0)]
    await Promise.all([this.#saved, this.#shown])
    if (output === undefined) this.answered = []
    if (output === undefined && changes.length === 0) await this.#endPart()
    else await this.#stopOnError(this.#commit([...changes, this.#pause([])], { output }))
  }

  /** Each checkpoint ends a part, and a retry replaces only the unfinished part. */
  #openPart(): Part {
    const { live, step, pass, mayPack = false } = this.#context
    let chunks!: Part['chunks']
    const stream = new ReadableStream<Shown>({ start: (controller) => void (chunks = controller) })
    const hasKeptParts = this.#parts > 0
    const work = async (output: LiveOutput<unknown>): Promise<void> => {
      const isFirst = this.#packed === undefined
      const packed = (this.#packed ??= new PackedChunks())
      if (isFirst && hasKeptParts) packed.skip((await live.read())?.chunks ?? [])
      const write = (shown: Shown) =>
        shown instanceof Promise ? shown : packed.pack(shown, mayPack).forEach((each) => output.write(each))
      await stream.pipeTo(new WritableStream({ write }), { signal: output.signal, preventCancel: true })
    }
    const owner = { ...step, signal: this.stopped.signal }
    const append = `part ${this.#parts}`
    const produce = async (): Promise<void> => {
      await pass.outputOf(live.name)?.matched()
      await live.produce(owner, work, { append })
    }
    return { chunks, written: this.#stopOnError(produce()) }
  }

  #endPart(): Promise<void> | undefined {
    const part = this.#part
    if (part === undefined) return undefined
    this.#part = undefined
    this.#parts += 1
    part.chunks.close()
    return part.written
  }

  #pause(interrupts: readonly string[]): Promise<Change> {
    const answered = this.answered.filter((id) => !this.#interrupts.has(id))
    const about: Pause = { run: this.key, interrupts, answered }
    return changeOf(this.#context.codec, { key: pauseKey, about, values: [] })
  }

  #take(isWanted: (namespace: string) => boolean): Promise<Change>[] {
    const taken = [...this.#held].filter(([namespace]) => isWanted(namespace))
    for (const [namespace] of taken) this.#held.delete(namespace)
    return taken.flatMap(([, changes]) => changes)
  }

  #save(changes: readonly Promise<Change>[]): Promise<void> {
    if (changes.length === 0) return this.#saved
    this.#ready.push(...changes)
    return (this.#saved = this.#saved.then(async () => {
      // By then, the chunks that came before these changes have left LangGraph's stream.
      await this.#nextTurn()
      if (this.#ready.length > 0) await this.#stopOnError(this.#commit(this.#ready.splice(0)))
    }))
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#context.world.timers.immediate(resolve))
  }

  /** Stores changes with the run's progress. The end of a graph's step first ends the current part of the live stream. */
  async #commit(due: readonly Promise<Change>[], end?: { readonly output: readonly [unknown] | undefined }) {
    const { codec, step } = this.#context
    const changes = await Promise.all(due)
    const has = (prefix: string): boolean => changes.some(({ key }) => key.startsWith(prefix))
    // LangGraph makes the next checkpoint as soon as the last task of a step has written.
    const endsStep = has('c/') || (has('w/') && this.#held.size > 0)
    const hasRootCheckpoint = has('c//')
    const written = end || endsStep ? this.#endPart() : undefined
    const hasBegun = this.#hasBegun || hasRootCheckpoint || end !== undefined
    const hadUpdates = this.#updates.length > 0
    if (hasRootCheckpoint) {
      this.#updates = []
      this.#earlierUpdates = undefined
    }
    const updates = this.#updates.length > 0 ? [...this.#updates] : undefined
    const isDone = end?.output !== undefined
    const about: Progress = { hasBegun, parts: this.#parts, isDone, traceId: this.traceId, updates }
    if (end || written || hasBegun !== this.#hasBegun || (hasRootCheckpoint && hadUpdates))
      changes.push(await changeOf(codec, { key: this.key, about, values: end?.output ? [end.output] : [] }))
    this.#hasBegun = hasBegun
    await written
    await this.#store(changes)
    if (isDone) this.output = changes.at(-1)?.values[0]?.[0]
    if (end === undefined) step[stepLife]?.().checkpoint(false)
  }

  async #store(changes: readonly Change[]): Promise<void> {
    const { thread, world } = this.#context
    const admit = (owner: Owner | undefined): Owner => {
      if (String(owner) !== String(this.#owner)) throw takenOver()
      return this.#owner
    }
    this.stopped.signal.throwIfAborted()
    this.isThreadEmpty = false
    await insist(world, this.stopped.signal, () => thread.commit(changes, admit))
  }

  #stopOnError<Result>(work: Promise<Result>): Promise<Result> {
    work.catch((error: unknown) => this.stopped.abort(error))
    return work
  }
}

function takenOver(): Error {
  return refusal('stale-token', 'another worker has taken over this thread, or it was deleted')
}
