import { AlthingError, isAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { WaitLimit } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { Published } from './topic-types.ts'

/** One call of `publish` or `publishMany`, until each of its messages is stored or one has failed. */
export class PublishCall {
  /** Resolves with one result for `publish`, or a list for `publishMany`. */
  readonly promise: Promise<Published | Published[]>
  readonly timeoutMs: number
  /** How many of its messages may be in the log. */
  sent = 0
  /** Set on failure. Messages that have not been sent are then dropped. */
  isOver = false
  readonly #results: Published[] | undefined
  #left: number
  #limit: WaitLimit | undefined
  #resolve!: (result: Published | Published[]) => void
  #reject!: (error: unknown) => void

  /** `count` is `undefined` for a single message. */
  constructor(world: World, count: number | undefined, { signal, timeoutMs }: CallOptions) {
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#results = count === undefined ? undefined : Array<Published>(count)
    this.#left = count ?? 1
    this.timeoutMs = timeoutMs ?? 0
    if (signal === undefined && timeoutMs === undefined) return
    const limit = new WaitLimit()
    this.#limit = limit
    limit.signal.addEventListener('abort', () => this.fail(limit.signal.reason))
    limit.endWith(signal)
    if (timeoutMs === undefined) return
    const timedOut = () =>
      new AlthingError('timeout', `the message was not acknowledged within ${timeoutMs} ms`)
    limit.endAfter(world, timeoutMs, timedOut)
  }

  stored(index: number, published: Published): void {
    if (this.#results !== undefined) this.#results[index] = published
    if (--this.#left > 0) return
    this.#limit?.dispose()
    this.#resolve(this.#results ?? published)
  }

  fail(error: unknown): void {
    if (this.isOver) return
    this.isOver = true
    this.#limit?.dispose()
    this.#reject(isAlthingError(error) ? withOutcome(error, this.sent > 0 ? 'unknown' : 'none') : error)
  }
}
