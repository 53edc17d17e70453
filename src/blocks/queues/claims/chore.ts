import { detached } from '../../../core/base/async-context.ts'
import { keepWatching } from '../../../core/block/keep-watching.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { QueueLink } from '../queue-link.ts'

const retryMs = 500

/** A queue's background task. It runs after each `request`, never twice at once, and again after a failure. */
export class Chore {
  readonly #link: QueueLink
  readonly #signal: AbortSignal
  readonly #work: () => Promise<unknown>
  #isDue = false
  #isRunning = false

  constructor(link: QueueLink, signal: AbortSignal, work: () => Promise<unknown>) {
    this.#link = link
    this.#signal = signal
    this.#work = work
  }

  request(): void {
    this.#isDue = true
    if (!this.#isRunning) void detached(() => this.#run())
  }

  /** Requests a run at the start, and whenever a key of the range is written or, if asked, deleted. */
  follow(range: KeyRange, on: 'put' | 'delete' = 'put'): Promise<void> {
    const { store, world, keys } = this.#link
    return keepWatching({
      store,
      world,
      range,
      signal: this.#signal,
      failure: 'could not watch a queue; retrying',
      subject: { queue: keys.name },
      onBatch: (batch) => {
        if (batch.kind !== 'events' || batch.events.some(({ type }) => type === on)) this.request()
      },
    })
  }

  async #run(): Promise<void> {
    const { world, keys } = this.#link
    this.#isRunning = true
    while (this.#isDue && !this.#signal.aborted) {
      this.#isDue = false
      try {
        await this.#work()
      } catch (error) {
        if (this.#signal.aborted || isAlthingError(error, 'closed')) break
        const message = 'background maintenance of a queue failed; retrying'
        await loopFailed(world, this.#signal, message, error, { queue: keys.name })
        this.#isDue = true
        await pause(world, retryMs, this.#signal)
      }
    }
    this.#isRunning = false
  }
}
