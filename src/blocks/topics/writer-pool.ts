import { refusal } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'

export interface PooledWriter {
  readonly isUsable: boolean
  /** Never rejects. */
  close(): Promise<void>
}

const maxWriters = 16
const maxWaiters = 10_000

/** Lends each writer to one transaction at a time. Further transactions wait in order. */
export class WriterPool<Writer extends PooledWriter> {
  readonly #idle: Writer[] = []
  readonly #waiters = new Set<PromiseWithResolvers<void>>()
  #lent = 0
  #returned: PromiseWithResolvers<void> | undefined

  /** Runs `work` with an idle writer, or with a new one from `open`. Unusable writers are closed on the way. */
  async use<T>(
    open: () => Promise<Writer>,
    { signal }: CallOptions,
    work: (writer: Writer) => Promise<T>,
  ): Promise<T> {
    if (this.#lent < maxWriters) this.#lent += 1
    else await this.#waitForSlot(signal)
    let writer = this.#idle.pop()
    try {
      for (; writer?.isUsable === false; writer = this.#idle.pop()) void writer.close()
      writer ??= await open()
      return await work(writer)
    } finally {
      if (writer !== undefined) this.#idle.push(writer)
      this.#releaseSlot()
    }
  }

  /** Waits for the running transactions, and closes all writers. */
  async close(): Promise<void> {
    this.#returned = Promise.withResolvers()
    if (this.#lent > 0) await this.#returned.promise
    await Promise.all(this.#idle.splice(0).map((writer) => writer.close()))
  }

  async #waitForSlot(signal: AbortSignal | undefined): Promise<void> {
    if (this.#waiters.size >= maxWaiters)
      throw refusal(
        'overloaded',
        `${maxWaiters} transactions are already waiting to commit; await some before starting more`,
        { limit: maxWaiters },
      )
    const turn = Promise.withResolvers<void>()
    this.#waiters.add(turn)
    try {
      await untilAborted(turn.promise, signal)
    } catch (error) {
      if (!this.#waiters.delete(turn)) this.#releaseSlot()
      throw error
    }
  }

  #releaseSlot(): void {
    const [next] = this.#waiters
    if (next !== undefined) {
      this.#waiters.delete(next)
      next.resolve()
    } else if (--this.#lent === 0) this.#returned?.resolve()
  }
}
