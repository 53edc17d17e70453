import { drainWithin, type ShutdownBudget } from '../../core/block/shutdown-budget.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { Inbox } from './inbox.ts'

/** An active subscription to the bus. */
export class Subscription {
  /** The subject pattern of this subscription. */
  readonly pattern: string
  readonly #inbox: Inbox
  readonly #end: () => Promise<void>
  #ended: Promise<void> | undefined

  constructor(pattern: string, inbox: Inbox, end: () => Promise<void>) {
    this.pattern = pattern
    this.#inbox = inbox
    this.#end = end
  }

  /** The number of messages dropped because the buffer was full. */
  get dropped(): number {
    return this.#inbox.dropped
  }

  /** The number of messages for which the handler threw. */
  get failed(): number {
    return this.#inbox.failed
  }

  /** Unsubscribes, and resolves once the buffered messages are handled. `signal` cancels only the wait. */
  async drain({ signal }: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    this.#ended ??= this.#end()
    await untilAborted(
      this.#ended.then(() => this.#inbox.drain()),
      signal,
    )
  }

  /** Drains this object within the shutdown's grace period. `althing.drain()` calls this for you. */
  [drainWithin](budget: ShutdownBudget): Promise<void> {
    return budget.wait(this.drain(), () => [
      { block: 'bus', name: this.pattern, ids: this.#inbox.unfinished },
    ])
  }

  /** Unsubscribes immediately, without handling buffered messages. Idempotent. */
  async close(): Promise<void> {
    this.#inbox.close()
    this.#ended ??= this.#end()
    await this.#ended
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.drain()
  }
}
