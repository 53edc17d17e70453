import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { Slots } from '../../core/admission/slots.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { type AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { withDeadline } from '../../cluster/store/deadline.ts'
import { translatedError } from '../translated-error.ts'
import type { ServerConnection } from './server.ts'
import type { StoreHealth } from '../../core/contracts/store-health.ts'

export const callBackoff = { minMs: 10, maxMs: 500 }

/** One attempt at an operation, made up of one or more consecutive server calls. */
export class Attempt {
  /** Whether a request was sent, so that the server may have run it, or still may. */
  wasSent = false
  /** The timeout of each call, in milliseconds. */
  readonly limitMs: number
  /** Called if the attempt is abandoned while a call is in flight. */
  onAbandoned: ((reason: Error) => void) | undefined
  /** @internal Attempts of one series run the same functions, so they prefer a connection that has compiled them. */
  series: object | undefined
  /** @internal Rejects the call in flight. */
  reject: ((reason: Error) => void) | undefined
  #reason: Error | undefined

  constructor(limitMs: number) {
    this.limitMs = limitMs
  }

  /** Abandons the attempt. Requests already sent may still run, but no more are sent. */
  abandon(why = 'the call was abandoned before the server replied'): void {
    if (this.#reason !== undefined) return
    this.#reason = new Error(why)
    this.reject?.(this.#reason)
    this.onAbandoned?.(this.#reason)
  }

  /** Builds a call that is about to be sent. Throws if the attempt was abandoned. */
  send<Call>(compose: () => Call): Call {
    if (this.#reason !== undefined) throw this.#reason
    const call = compose()
    this.wasSent = true
    return call
  }
}

/** Calls to one server, with deadlines and retries. */
export class Calls<Call, Answer> {
  readonly world: World
  /** The timeout of calls that set none. */
  readonly timeoutMs: number
  readonly #connection: ServerConnection<Call, Answer>
  readonly #pending = new Set<() => void>()
  readonly #bursts: BurstTracker
  /** Calls with their own timeout, such as renewals and probes, do not wait behind the others. */
  readonly #slots: { readonly usual: Slots; readonly timed: Slots }
  /** The last failure since the last answer. It explains the timeout of a call that never got a slot. */
  #lastError: AlthingError | undefined
  #isClosed = false

  constructor(world: World, connection: ServerConnection<Call, Answer>, timeoutMs: number) {
    this.world = world
    this.timeoutMs = timeoutMs
    this.#connection = connection
    const { maxCalls = 1_024 } = connection
    this.#slots = { usual: new Slots(maxCalls), timed: new Slots(maxCalls) }
    this.#bursts = new BurstTracker(world)
  }

  /** @internal */
  get health(): StoreHealth | undefined {
    return this.#connection.health
  }

  /** By default an attempt gets half of a call's time, so that the call survives one silent connection. */
  attempt(limitMs = this.timeoutMs / 2): Attempt {
    return new Attempt(limitMs)
  }

  /** Makes one call, or rejects with an `AlthingError`. `compose` runs just before sending, unless abandoned. */
  run(compose: () => Call, attempt: Attempt): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const fail = (error: unknown): void =>
        reject(translatedError(error, (each) => this.#connection.errorOf(each)))
      attempt.reject = fail
      this.#connection.run(compose, attempt).then(resolve, fail)
    })
  }

  /** Retries idempotent `work` until it succeeds, fails permanently or times out, or the store closes (`closed`). */
  repeat<T>(options: CallOptions, work: (attempt: Attempt) => Promise<T>): Promise<T> {
    if (this.#isClosed) return Promise.reject(closedError())
    const { timeoutMs = this.timeoutMs } = options
    let attempt: Attempt | undefined
    let wait: Timer | undefined
    let last: AlthingError | undefined
    let isOver = false
    const end = (): void => {
      isOver = true
      attempt?.abandon()
      wait?.cancel()
    }
    const slots = options.timeoutMs === undefined ? this.#slots.usual : this.#slots.timed
    let hasWaited = false
    const lastError = () => last ?? (hasWaited ? this.#lastError : undefined)
    const { health } = this
    const bursts = this.#bursts
    const bound = { timeoutMs, health, bursts, outcome: () => undefined, lastError, abandoned: end }
    let close: (() => void) | undefined
    const result = withDeadline<T>(this.world, options, bound, (settle) => {
      close = () => {
        end()
        settle.reject(closedError())
      }
      this.#pending.add(close)
      let failures = 0
      const next = async (): Promise<void> => {
        attempt = new Attempt(timeoutMs / 2)
        const turn = slots.enter()
        hasWaited = turn !== undefined
        try {
          if (hasWaited) await turn
          if (isOver) return
          settle.resolve(await work(attempt))
          this.#lastError = undefined
        } catch (cause) {
          last = asAlthingError(cause)
          if (isOver) return
          this.#lastError = mayPass(last) ? last : undefined
          if (mayPass(last)) wait = this.world.timers.after(this.retryMs(failures++), () => void next())
          else settle.reject(last)
        } finally {
          slots.leave()
        }
      }
      void next()
    })
    return result.finally(() => {
      if (close !== undefined) this.#pending.delete(close)
    })
  }

  /** The backoff after this many consecutive failures. */
  retryMs(failures: number): number {
    return backoffMs(this.world.random, callBackoff, failures)
  }

  close(): void {
    this.#isClosed = true
    for (const close of [...this.#pending]) close()
  }
}

/** Whether the error may be temporary, so that a retry can succeed. */
export function mayPass({ code }: AlthingError): boolean {
  return code === 'unavailable' || code === 'overloaded'
}
