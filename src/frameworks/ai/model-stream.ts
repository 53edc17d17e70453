import type { RunningStep } from '../../blocks/workflows/engine/workflow-context.ts'
import { LinkedSignal } from '../../core/base/any-signal.ts'
import { isError } from '../../core/base/any-realm.ts'
import { formatDurationMs } from '../../core/base/duration.ts'
import { failureText } from '../../core/base/failure-text.ts'
import { type StepLife, stepLife, type WithStepLife } from '../../core/block/step-origin.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { Timer } from '../../core/contracts/world.ts'
import {
  assertComplete,
  type Model,
  type Part,
  Parts,
  type Request,
  type StoredReply,
  storedReply,
  type Streamed,
} from './model-reply.ts'

export interface PartReader {
  /** Called when the provider begins to answer. */
  readonly onStart?: (streamed: Streamed) => void
  readonly onPart: (part: Part) => void
  /** True if a replay must get the same deltas, and not only the same text. */
  readonly isExact?: boolean
}

/** The silence limit doubles after each silent attempt, at most this often. */
const maxDoublings = 3
const ended = new Error('the call of the model has ended')

/** One attempt at a streaming call. It fails if the model reports an error, stops halfway or falls silent. */
export class ModelStream {
  readonly #step: RunningStep
  readonly #request: Request
  readonly #life: StepLife
  readonly #stopped: LinkedSignal
  /** How many earlier attempts fell silent. */
  readonly #silences: number
  readonly #silenceMs: number
  #timer: Timer | undefined

  constructor(
    step: RunningStep,
    request: Request & { readonly abortSignal: AbortSignal },
    silenceMs: number,
  ) {
    this.#step = step
    this.#request = request
    this.#life = (step as RunningStep & Required<WithStepLife>)[stepLife]()
    this.#stopped = new LinkedSignal([request.abortSignal])
    this.#silences = Number(step.progress ?? 0)
    this.#silenceMs = silenceMs * 2 ** Math.min(this.#silences, maxDoublings)
  }

  async read(model: Model, { onStart, onPart, isExact }: PartReader): Promise<StoredReply> {
    const request = this.#request
    const { signal } = this.#stopped
    const parts = new Parts(isExact)
    const read = async (): Promise<void> => {
      this.#life.awaitReply()
      // Raw chunks show that a model is alive while its provider drops what it sends, such as hidden reasoning.
      const streamed = await model.doStream({ ...request, includeRawChunks: true, abortSignal: signal })
      this.#life.touch()
      const reader = streamed.stream.getReader()
      const cancel = (): void => void reader.cancel(signal.reason).catch(() => {})
      if (signal.aborted) return cancel()
      signal.addEventListener('abort', cancel)
      onStart?.(streamed)
      for (let next = await reader.read(); !next.done; next = await reader.read()) {
        this.#take(next.value)
        parts.add(next.value)
        if (next.value.type !== 'raw' || request.includeRawChunks === true) onPart(next.value)
      }
    }
    try {
      this.#restartSilenceTimer()
      await untilAborted(read(), signal, () => signal.reason)
      signal.throwIfAborted()
    } finally {
      this.#timer?.cancel()
      this.#stopped.abort(ended)
    }
    const finish = parts.all.find((part) => part.type === 'finish')
    assertComplete(finish)
    return storedReply(model, finish.usage, parts.all)
  }

  #take(part: Part): void {
    if (part.type === 'error') this.#stopped.abort(errorOf(part.error))
    this.#stopped.signal.throwIfAborted()
    this.#restartSilenceTimer()
    this.#life.generated()
    // A step that does not watch for its cancellation learns of it through a heartbeat.
    if (!this.#life.hearsCancel) this.#step.heartbeat()
  }

  /** Fails the attempt if no part comes in time. The heartbeat passes the count of silences to the next attempt. */
  #restartSilenceTimer(): void {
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
    : Object.assign(new Error(failureText(error), { cause: error }), typeof error === 'object' && error)
}
