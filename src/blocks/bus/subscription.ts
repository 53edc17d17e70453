import type { World } from '../../core/contracts/world.ts'
import { warningIfSlow } from '../../core/block/slow-close.ts'
import { interrupt } from '../../core/block/interrupt.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { drainWithin, type ShutdownBudget } from '../../core/block/shutdown-budget.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { Inbox } from './inbox.ts'

export interface SubscriptionHooks {
  /** Called once the subscription has no more messages to start. */
  release?(): void
  /** Returns a replier's unstarted requests to their senders. */
  handBack?(): Promise<void>
  /** During a shutdown, returns those requests if `drained` is slow and another replier can take them. */
  shareBacklog?(drained: Promise<void>): Promise<void>
}

/** An active subscription to the bus. */
export class Subscription {
  /** The subject pattern of this subscription. */
  readonly pattern: string
  readonly #world: World
  readonly #inbox: Inbox
  readonly #end: () => Promise<void>
  readonly #hooks: SubscriptionHooks
  #handedBack: Promise<void> | undefined
  #ended: Promise<void> | undefined

  constructor(
    world: World,
    pattern: string,
    inbox: Inbox,
    end: () => Promise<void>,
    hooks: SubscriptionHooks = {},
  ) {
    this.#world = world
    this.#hooks = hooks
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
  async drain(options: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    assertKnownOptions(options, ['signal'])
    this.#ended ??= this.#end()
    const drained = this.#ended.then(() => this.#inbox.drain()).then(() => this.#hooks.release?.())
    await untilAborted(drained, options.signal)
  }

  /** Drains this object within the shutdown's grace period. `althing.drain()` calls this for you. */
  [drainWithin](budget: ShutdownBudget): Promise<void> {
    const drained = this.drain()
    const shared = this.#ended?.then(() => this.#hooks.shareBacklog?.(drained))
    const unfinished = () => [{ block: 'bus', name: this.pattern, ids: this.#inbox.unfinished }]
    return budget.wait(Promise.all([drained, shared]), unfinished)
  }

  /**
   * Unsubscribes, without handling buffered messages. Buffered requests go to another replier. It
   * waits for the running handlers, so do not await it in one. Idempotent.
   */
  async close(): Promise<void> {
    this.#handedBack ??= this.#hooks.handBack?.()
    const finished = warningIfSlow(this.#world, { pattern: this.pattern }, this.#inbox.finish())
    this.#ended ??= this.#end()
    await Promise.all([finished, this.#ended, this.#handedBack])
    this.#hooks.release?.()
  }

  /** Unsubscribes without waiting for the running handlers. `althing.close()` calls this for you. */
  async [interrupt](): Promise<void> {
    this.#handedBack ??= this.#hooks.handBack?.()
    this.#inbox.close()
    this.#ended ??= this.#end()
    await Promise.all([this.#ended, this.#handedBack])
    this.#hooks.release?.()
  }

  /** Calls `drain()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.drain()
  }
}
