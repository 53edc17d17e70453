import type { CallOptions } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { Inbox } from './inbox.ts'

/** A handler on the bus, until it is closed. */
export class Subscription {
  readonly pattern: string
  readonly #inbox: Inbox
  readonly #end: () => Promise<void>
  #ended: Promise<void> | undefined

  constructor(pattern: string, inbox: Inbox, end: () => Promise<void>) {
    this.pattern = pattern
    this.#inbox = inbox
    this.#end = end
  }

  /** Messages that came while too many waited. */
  get dropped(): number {
    return this.#inbox.dropped
  }

  /** Messages that the handler failed on. */
  get failed(): number {
    return this.#inbox.failed
  }

  /** Takes no more messages, and resolves when those that have come are handled. The signal ends only the wait. */
  async drain({ signal }: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    this.#ended ??= this.#end()
    await untilAborted(
      this.#ended.then(() => this.#inbox.drain()),
      signal,
    )
  }

  /** Hands over no more messages. Idempotent. */
  async close(): Promise<void> {
    this.#inbox.close()
    this.#ended ??= this.#end()
    await this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.drain()
  }
}
