import { detached } from '../../core/base/async-context.ts'
import { createDeferred } from '../../core/base/deferred.ts'
import { Heap } from '../../core/base/heap.ts'
import { logUserError } from '../../core/contracts/log-user-error.ts'
import type { World } from '../../core/contracts/world.ts'
import { withinScope } from '../../core/block/call-scope.ts'
import { type BusMessage, scopeOf, worthMs } from './bus-message.ts'

export interface InboxOptions {
  readonly world: World
  /** For the log. */
  readonly pattern: string
  /** Handlers at a time. */
  readonly concurrency: number
  /** That may wait for it. */
  readonly messagesMax: number
  readonly handle: (message: BusMessage) => unknown
}

interface Waiting {
  readonly message: BusMessage
  readonly order: number
  readonly atMs: number
  readonly onDropped: (() => void) | undefined
}

const bytesMax = 64 * 1024 * 1024
const logEveryMs = 10_000

/** What waits for one handler: the highest priority first. What does not fit is dropped, and counted, so that a slow handler is nobody else's concern. */
export class Inbox {
  readonly #options: InboxOptions
  readonly #waiting = new Heap<Waiting>(isBefore)
  /** Messages beyond `messagesMax`, oldest first. A burst comes in one turn of the loop: the handler gets that turn to make room. */
  readonly #surplus = new Heap<Waiting>((a, b) => a.order < b.order)
  #isTrimDue = false
  #order = 0
  #bytes = 0
  #active = 0
  #idle = createDeferred<void>()
  #isClosed = false
  #loggedMs = -Infinity
  dropped = 0
  failed = 0

  constructor(options: InboxOptions) {
    this.#options = options
  }

  offer(message: BusMessage, onDropped?: () => void): void {
    const { world, messagesMax } = this.#options
    if (this.#isClosed) return onDropped?.()
    if (this.#bytes + message.body.length > bytesMax) return this.#drop(onDropped)
    this.#bytes += message.body.length
    const waiting = { message, order: ++this.#order, atMs: world.clock.monotonicMs(), onDropped }
    if (this.#waiting.size < messagesMax) {
      this.#waiting.push(waiting)
      return this.#next()
    }
    this.#surplus.push(waiting)
    if (!this.#isTrimDue) world.timers.immediate(() => this.#trim())
    this.#isTrimDue = true
  }

  /** Takes no more, and resolves when all that it has is handled. */
  async drain(): Promise<void> {
    this.#isClosed = true
    if (this.#active > 0) await this.#idle.promise
  }

  /** Hands over nothing more. */
  close(): void {
    this.#isClosed = true
    this.#waiting.clear()
    this.#idle.resolve()
  }

  #next(): void {
    while (this.#active < this.#options.concurrency) {
      const next = this.#waiting.pop()
      if (next === undefined) break
      const admitted = this.#surplus.pop()
      if (admitted !== undefined) this.#waiting.push(admitted)
      this.#bytes -= next.message.body.length
      const { header } = next.message
      if (this.#options.world.clock.monotonicMs() - next.atMs > worthMs(header)) continue
      this.#active++
      void detached(() => withinScope(scopeOf(header, next.atMs), () => this.#handle(next.message)))
    }
    if (this.#active > 0) return
    this.#idle.resolve()
    this.#idle = createDeferred()
  }

  async #handle(message: BusMessage): Promise<void> {
    const { world, pattern, handle } = this.#options
    try {
      await handle(message)
    } catch (error) {
      this.failed++
      const { subject, id } = message.header
      logUserError(world, 'warn', 'a subscriber failed', error, { pattern, subject, id })
    }
    this.#active--
    this.#next()
  }

  #trim(): void {
    this.#isTrimDue = false
    for (let each = this.#surplus.pop(); each !== undefined; each = this.#surplus.pop()) {
      this.#bytes -= each.message.body.length
      this.#drop(each.onDropped)
    }
  }

  #drop(onDropped: Waiting['onDropped']): void {
    onDropped?.()
    this.dropped++
    const { world, pattern } = this.#options
    const nowMs = world.clock.monotonicMs()
    if (nowMs - this.#loggedMs < logEveryMs) return
    this.#loggedMs = nowMs
    world.logger.log('warn', 'a subscriber is too slow: messages are dropped', {
      pattern,
      dropped: this.dropped,
    })
  }
}

function isBefore(a: Waiting, b: Waiting): boolean {
  const { priority: first = 0 } = a.message.header
  const { priority: second = 0 } = b.message.header
  return first === second ? a.order < b.order : first > second
}
