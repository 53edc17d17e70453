import { createDeferred } from '../../../core/base/deferred.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

interface Wait {
  readonly dueMs: number
  timer?: Timer
}

/**
 * Knows when the parallel branches of a saga's function have all come to rest.
 *
 * A branch that has to stop gets a promise that never settles. An error would run its `catch` and `finally` blocks, as if a step had failed.
 */
export class Branches {
  /** A result is not stored yet. Usually it shares the write of the next start. */
  hasNews = false
  readonly #world: World
  readonly #save: () => Promise<void>
  readonly #over = sharedAbortController()
  readonly #waits = new Set<Wait>()
  #busy = 0
  #changed = createDeferred<void>()

  constructor(world: World, signal: AbortSignal, save: () => Promise<void>) {
    this.#world = world
    this.#save = save
    if (signal.aborted) this.#break(signal.reason)
    signal.addEventListener('abort', () => this.#break(signal.reason), { once: true })
  }

  /** Fires when this pass is over. */
  get signal(): AbortSignal {
    return this.#over.signal
  }

  /** The wall time at which the first branch can go on. */
  get dueMs(): number {
    return Math.min(...[...this.#waits].map(({ dueMs }) => dueMs))
  }

  /** The result once nothing is busy any more; `undefined` if the work has halted. */
  async follow<T>(work: Promise<T>): Promise<T | undefined> {
    const results: T[] = []
    work.then(
      (result) => {
        results.push(result)
        this.#changed.resolve()
      },
      (error: unknown) => this.#break(error),
    )
    for (;;) {
      // By the next turn of the loop, each branch has reached its next step.
      await new Promise<void>((resolve) => this.#world.timers.immediate(resolve))
      this.signal.throwIfAborted()
      if (this.#busy === 0 && results.length + this.#waits.size > 0) return results[0]
      this.#changed = createDeferred()
      if (this.hasNews) void this.save()
      await this.#changed.promise
    }
  }

  save(): Promise<void> {
    this.hasNews = false
    return this.busy(this.#save())
  }

  /** If the work fails, the whole pass does. */
  async busy<T>(work: Promise<T>): Promise<T> {
    this.#busy += 1
    try {
      const result = await work
      if (!this.signal.aborted) return result
    } catch (error) {
      this.#break(error)
    } finally {
      this.#busy -= 1
      this.#changed.resolve()
    }
    return await this.halt()
  }

  halt(dueMs = Infinity): Promise<never> {
    this.#waits.add({ dueMs })
    this.#changed.resolve()
    return new Promise(() => {})
  }

  /** Resolves at this wall time if other branches keep the pass going until then. */
  async until(dueMs: number): Promise<void> {
    const leftMs = dueMs - this.#world.clock.wallMs()
    if (leftMs <= 0) return
    const wait: Wait = { dueMs }
    this.#waits.add(wait)
    this.#changed.resolve()
    await new Promise<void>((resolve) => {
      wait.timer = this.#world.timers.after(leftMs, resolve)
    })
    this.#waits.delete(wait)
  }

  /** The branches that wait now never go on. */
  forgetWaits(): void {
    for (const { timer } of this.#waits) timer?.cancel()
    this.#waits.clear()
  }

  close(): void {
    this.forgetWaits()
    this.#break('the pass is over')
  }

  #break(reason: unknown): void {
    this.#over.abort(reason)
    this.#changed.resolve()
  }
}
