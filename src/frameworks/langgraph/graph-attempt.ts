// One attempt of a durable run (docs/decisions/0219-a-graph-is-one-step.md). The next attempt resumes the graph
// without input, which LangGraph takes for a person's consent. So a checkpoint is stored only once the graph goes on
// beyond it, and whatever stops the graph is stored together with the run's output.
import type { RunnableConfig } from '@langchain/core/runnables'
import type { LiveStream } from '../../blocks/bus/live/live-stream.ts'
import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { insist } from '../../core/block/insist.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { type Change, changeOf, type Owner, type Thread, type ThreadParts } from './thread.ts'

export const attemptKey = '__althing_attempt'

export function attemptIn({ configurable }: RunnableConfig): GraphAttempt | undefined {
  const attempt = configurable?.[attemptKey] as GraphAttempt | undefined
  return attempt?.threadId === configurable?.['thread_id'] ? attempt : undefined
}

/** A run's record in its thread. Its value is the output. */
export interface Progress {
  /** Its input is in a checkpoint. */
  readonly hasBegun: boolean
  /** How many parts of the live stream belong to stored checkpoints. */
  readonly parts: number
  readonly isDone: boolean
}

interface Place extends Pick<ThreadParts, 'world' | 'codec'> {
  readonly threadId: string
  readonly thread: Thread
  readonly live: LiveStream<unknown>
  readonly step: RunningStep
}

export class GraphAttempt {
  readonly threadId: string
  /** The key of its {@link Progress}. */
  readonly key: string
  /** Fires if a commit fails. A tool node would otherwise pass that error on to the model. */
  readonly stopped: LinkedSignal
  readonly #place: Place
  readonly #owner: Owner
  /** Checkpoints by their namespace. */
  readonly #held = new Map<string, Promise<Change>[]>()
  readonly #last: Promise<Change>[] = []
  readonly #ready: Promise<Change>[] = []
  #saved: Promise<void> = Promise.resolve()
  #hasBegun = false
  #parts = 0
  #part: { readonly chunks: ReadableStreamDefaultController; readonly written: Promise<void> } | undefined

  constructor(place: Place) {
    const { step, threadId } = place
    this.threadId = threadId
    this.key = `r/${encodeURIComponent(step.key)}`
    this.stopped = new LinkedSignal([step.signal])
    this.#place = place
    this.#owner = [step.key, step.token, step.attempt]
  }

  /** Fences all earlier attempts, and returns how far they got. Tokens order only the attempts of one run. */
  async claim(isRunning: () => Promise<boolean>): Promise<Progress | undefined> {
    const { thread } = this.#place
    const [run, token, attempt] = this.#owner
    await thread.commit([], async (owner) => {
      const isNewest = owner?.[0] === run ? (token - owner[1] || attempt - owner[2]) >= 0 : await isRunning()
      return isNewest ? this.#owner : Promise.reject(replaced())
    })
    const progress = (await thread.read<Progress>(this.key))?.about
    this.#hasBegun = progress?.hasBegun ?? false
    this.#parts = progress?.parts ?? 0
    return progress
  }

  /** The step that this checkpoint ends is over, and so are its subgraphs. */
  hold(namespace: string, checkpoint: Promise<Change>): Promise<unknown> {
    this.#ready.push(
      ...this.#take((held) => held !== namespace && held.startsWith(namespace && `${namespace}|`)),
    )
    this.#held.set(namespace, [...(this.#held.get(namespace) ?? []), checkpoint])
    return checkpoint
  }

  /** It does not wait, so a node's writes share a commit with the checkpoint that follows. */
  write(namespace: string, task: string, channels: string[], change: Promise<Change>): Promise<unknown> {
    // A subgraph with `checkpointer: true` has no task in its namespace.
    const isOver = (held: string) => held.includes(task) || (held > namespace && !held.includes(':'))
    if (channels.includes('__interrupt__') || channels.includes('__error__')) this.#last.push(change)
    else this.#save([...this.#take((held) => held === namespace || isOver(held)), change]).catch(() => {})
    return change
  }

  /** Resolves once the graph in this namespace may start a node. */
  release(namespace: string): Promise<void> {
    return this.#save(this.#take((held) => held === namespace))
  }

  async recall(key: string): Promise<unknown[] | undefined> {
    const { thread, world } = this.#place
    const found = await this.#orStop(insist(world, this.stopped.signal, () => thread.read(key)))
    return found?.values
  }

  remember(key: string, values: readonly unknown[]): Promise<void> {
    return this.#save([
      changeOf(this.#place.codec, { key, about: 0, values: values.map((value) => [value]) }),
    ])
  }

  /** Each checkpoint ends a part of the stream, and the next attempt replaces only the unfinished one. */
  show(chunk: unknown): void {
    if (this.#part === undefined) {
      const { live, step } = this.#place
      let chunks!: ReadableStreamDefaultController
      const stream = new ReadableStream({ start: (controller) => void (chunks = controller) })
      const owner = { ...step, signal: this.stopped.signal }
      const written = live.produce(
        owner,
        ({ write, signal }) => stream.pipeTo(new WritableStream({ write }), { signal, preventCancel: true }),
        { append: `part ${this.#parts}` },
      )
      this.#part = { chunks, written }
      written.catch((error: unknown) => this.stopped.abort(error))
    }
    this.#part.chunks.enqueue(chunk)
  }

  /** Without an output, the graph has failed. Its input then counts as used if a node has seen it. */
  async finish(output?: readonly [unknown]): Promise<void> {
    const changes = [...this.#ready.splice(0), ...this.#take(() => true), ...this.#last.splice(0)]
    await this.#saved
    if (output !== undefined || changes.length > 0) await this.#orStop(this.#commit(changes, { output }))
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
      await new Promise<void>((resolve) => this.#place.world.timers.immediate(resolve))
      if (this.#ready.length > 0) await this.#orStop(this.#commit(this.#ready.splice(0)))
    }))
  }

  async #commit(due: readonly Promise<Change>[], end?: { readonly output: readonly [unknown] | undefined }) {
    const { thread, world, codec } = this.#place
    const changes = await Promise.all(due)
    const has = (prefix: string): boolean => changes.some(({ key }) => key.startsWith(prefix))
    const part = end || has('c/') ? this.#part : undefined
    if (part !== undefined) {
      ;[this.#part, this.#parts] = [undefined, this.#parts + 1]
      part.chunks.close()
    }
    const hasBegun = this.#hasBegun || has('c//') || end !== undefined
    const about = { hasBegun, parts: this.#parts, isDone: end?.output !== undefined }
    if (end || part || hasBegun !== this.#hasBegun)
      changes.push(await changeOf(codec, { key: this.key, about, values: end?.output ? [end.output] : [] }))
    this.#hasBegun = hasBegun
    await part?.written
    const admit = (owner: Owner | undefined): Owner => {
      if (String(owner) !== String(this.#owner)) throw replaced()
      return this.#owner
    }
    this.stopped.signal.throwIfAborted()
    await insist(world, this.stopped.signal, () => thread.commit(changes, admit))
  }

  #orStop<Result>(work: Promise<Result>): Promise<Result> {
    work.catch((error: unknown) => this.stopped.abort(error))
    return work
  }
}

function replaced(): Error {
  return refusal('stale-token', 'another worker has taken over this thread, or it was deleted')
}
