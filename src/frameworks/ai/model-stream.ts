import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { isError } from '../../core/base/any-realm.ts'
import { formatDurationMs } from '../../core/base/duration.ts'
import { failureText } from '../../core/base/failure-text.ts'
import { type StepLife, stepLife, type WithStepLife } from '../../core/block/step-origin.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { type Model, type Part, Parts, type Request, type StoredReply, storedReply } from './model-reply.ts'

/** Reads the parts of a reply to their end, and passes them on to the user. */
export type Show = (parts: ReadableStream<Part>) => Promise<void>

const maxDoublings = 3

/** One attempt at a streaming call. It fails if the model reports an error, stops halfway or falls silent. */
export class ModelStream {
  readonly #step: RunningStep
  readonly #life: StepLife
  readonly #stopped: LinkedSignal
  /** How many earlier attempts fell silent. */
  readonly #silences: number
  readonly #silenceMs: number
  readonly #parts = new Parts()
  #timer: Timer | undefined

  constructor(step: RunningStep, signal: AbortSignal, silenceMs: number) {
    this.#step = step
    this.#life = (step as RunningStep & Required<WithStepLife>)[stepLife]()
    this.#stopped = new LinkedSignal([signal])
    this.#silences = Number(step.progress ?? 0)
    this.#silenceMs = silenceMs * 2 ** Math.min(this.#silences, maxDoublings)
  }

  async read(model: Model, request: Request, show: Show): Promise<StoredReply> {
    const { signal } = this.#stopped
    const read = async (): Promise<void> => {
      // Raw chunks show that a model is alive while its provider drops what it sends, such as hidden reasoning.
      const { stream } = await model.doStream({ ...request, includeRawChunks: true, abortSignal: signal })
      const transform = (part: Part, next: TransformStreamDefaultController<Part>): void => {
        this.#take(part)
        if (part.type !== 'raw') next.enqueue(part)
      }
      const checked = new TransformStream({ transform })
      // The first error counts, whatever a later stage makes of it.
      stream.pipeTo(checked.writable, { signal }).catch((error: unknown) => this.#stopped.abort(error))
      await show(checked.readable)
    }
    try {
      this.#expectPart()
      await untilAborted(read(), signal, () => signal.reason)
      signal.throwIfAborted()
    } finally {
      this.#timer?.cancel()
      this.#stopped.abort()
    }
    const finish = this.#parts.all.find((part) => part.type === 'finish')
    if (finish === undefined) throw new Error("the model's stream ended before its reply was complete")
    return storedReply(model, finish.usage, this.#parts.all)
  }

  #take(part: Part): void {
    if (part.type === 'error') this.#stopped.abort(errorOf(part.error))
    this.#stopped.signal.throwIfAborted()
    this.#parts.add(part)
    this.#expectPart()
    if (!this.#life.hearsCancel) this.#step.heartbeat()
  }

  #expectPart(): void {
    this.#timer?.cancel()
    this.#timer = this.#life.timers.after(this.#silenceMs, () => {
      this.#step.heartbeat(this.#silences + 1)
      const message = `the model sent nothing for ${formatDurationMs(this.#silenceMs)}`
      this.#stopped.abort(new AlthingError('timeout', message))
    })
  }
}

/** Providers pass on the JSON of an error that arrives in mid-stream. */
function errorOf(error: unknown): unknown {
  return isError(error)
    ? error
    : Object.assign(new Error(failureText(error)), typeof error === 'object' && error)
}
