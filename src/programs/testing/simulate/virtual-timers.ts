import { AsyncResource } from 'node:async_hooks'
import type { Timer } from '../../../core/contracts/world.ts'
import type { Life } from './life.ts'

export type TimerKind = 'timeout' | 'interval' | 'immediate'

const maxDelayMs = 2 ** 31 - 1

/** What `setTimeout`, `setInterval` and `setImmediate` return in a simulated process. */
export class VirtualTimer {
  readonly #life: Life
  readonly #kind: TimerKind
  readonly #delayMs: number
  readonly #callback: () => void
  readonly #id: number
  /** Carries the service's own `AsyncLocalStorage` to the callback. */
  readonly #scope = new AsyncResource('SimulatedTimer', { requireManualDestroy: true })
  #pending: Timer | undefined
  #isClosed = false
  #hasRef = true

  constructor(life: Life, kind: TimerKind, delay: unknown, callback: () => void) {
    const delayMs = Number(delay)
    this.#life = life
    this.#kind = kind
    // As in Node.js, a delay that is too long, too short or not a number becomes 1 ms.
    this.#delayMs = delayMs >= 1 && delayMs <= maxDelayMs ? Math.trunc(delayMs) : 1
    this.#callback = callback
    this.#id = life.nextTimerId()
    this.refresh()
    if (kind === 'timeout') life.waits()
  }

  refresh(): this {
    if (this.#isClosed) return this
    const { timers } = this.#life.world
    this.#pending?.cancel()
    this.#life.timers.set(this.#id, this)
    if (this.#kind === 'immediate') timers.immediate(() => this.#fire())
    else this.#pending = timers.after(this.#delayMs, () => this.#fire())
    return this
  }

  close(): this {
    this.#isClosed = true
    this.#pending?.cancel()
    this.#life.timers.delete(this.#id)
    return this
  }

  ref(): this {
    this.#hasRef = true
    return this
  }

  unref(): this {
    this.#hasRef = false
    return this
  }

  hasRef(): boolean {
    return this.#hasRef
  }

  [Symbol.toPrimitive](): number {
    return this.#id
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #fire(): void {
    if (this.#isClosed) return
    if (this.#kind === 'interval') this.refresh()
    else this.#life.timers.delete(this.#id)
    this.#scope.runInAsyncScope(this.#callback, this)
  }
}

interface Abortable {
  readonly signal?: AbortSignal | undefined
}

/** `setTimeout` and `setImmediate` of `node:timers/promises`. */
export function timerPromise(
  life: Life,
  kind: TimerKind,
  delay: unknown,
  value?: unknown,
  { signal }: Abortable = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close()
      const error = new Error('The operation was aborted', { cause: signal?.reason })
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }))
    }
    const timer = new VirtualTimer(life, kind, delay, () => {
      signal?.removeEventListener('abort', abort)
      resolve(value)
    })
    if (signal?.aborted === true) abort()
    else signal?.addEventListener('abort', abort, { once: true })
  })
}

/** `setInterval` of `node:timers/promises`. Ticks that the reader has missed come at once, as in Node.js. */
export async function* timerTurns(life: Life, delay: unknown, value?: unknown, options?: Abortable) {
  const { clock } = life.world
  const periodMs = Math.max(1, Number(delay) || 1)
  for (let dueMs = clock.monotonicMs() + periodMs; ; dueMs += periodMs) {
    const leftMs = Math.round(dueMs - clock.monotonicMs())
    yield await timerPromise(life, leftMs > 0 ? 'timeout' : 'immediate', leftMs, value, options)
  }
}

/** `AbortSignal.timeout`. */
export function timeoutSignal(life: Life, delayMs: number): AbortSignal {
  const controller = new AbortController()
  life.world.timers.after(Math.max(1, delayMs), () =>
    controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
  )
  return controller.signal
}
