import { LinkedSignal } from '../../core/base/any-signal.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { failureText } from '../../core/base/failure-text.ts'
import { isPermanent, loopFailed, noteFailure } from '../../core/contracts/background-failure.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { TopicAccess } from './topic-access.ts'
import { detached } from '../../core/base/async-context.ts'

/** Log fields that failing work fills in, to say what it was working on. */
export type Subject = Record<string, unknown>

/** Runs until `signal` fires. Calls `progressed` after each successful step. */
type Work = (signal: AbortSignal, progressed: () => void, subject: Subject) => Promise<void>

const pauses = { minMs: 100, maxMs: 5_000 }

/** A projection, feed or sink running in this process. After a failure, it resumes from its saved position. */
export class Runner {
  readonly #parts: TopicAccess
  readonly #stop: LinkedSignal
  readonly #ended: Promise<void>
  #failure: unknown

  /** `what` names the work in log messages. */
  constructor(parts: TopicAccess, what: string, signal: AbortSignal | undefined, work: Work) {
    if (parts.closing.aborted) throw parts.closing.reason
    this.#parts = parts
    this.#stop = new LinkedSignal([signal, parts.closing])
    parts.held.set(this, () => this.close())
    this.#ended = detached(() => this.#run(what, work)).finally(() => parts.held.delete(this))
  }

  /** The error that is blocking progress, or `undefined` after recovery. */
  get failure(): unknown {
    return this.#failure
  }

  /** Stops running in this process, and keeps the saved position. Safe to call more than once. */
  close(): Promise<void> {
    this.#stop.abort()
    return this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #run(what: string, work: Work): Promise<void> {
    const { world } = this.#parts
    const { signal } = this.#stop
    const backoff = new Backoff(world.random, pauses)
    const progressed = (): void => {
      this.#failure = undefined
      backoff.reset()
    }
    while (!signal.aborted) {
      const subject: Subject = {}
      try {
        await work(signal, progressed, subject)
      } catch (error) {
        if (signal.aborted) return
        const text = failureText(error)
        const isRepeated = this.#failure !== undefined && failureText(this.#failure) === text
        this.#failure = error
        const message = `${what} failed; retrying`
        noteFailure(world.logger, message, error)
        if (isPermanent(error)) await loopFailed(world, signal, message, error, subject)
        else if (!isRepeated) logUserError(world, 'warn', message, error, subject)
      }
      await pause(world, backoff.nextMs(), signal)
    }
  }
}
