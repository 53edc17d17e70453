// One call at its caller, across all its resends. It is also the `Request` that a host in the same process runs. A
// call that is answered at once needs no clock and no timer, only a settled promise.
import { captureContext } from '../../../core/base/async-context.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { isAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { currentOperation } from '../../../core/contracts/tracing.ts'
import { countSince, workStart } from '../../../core/contracts/work-meter.ts'
import type { Request } from '../actor-parts.ts'
import { isMissingMethod } from '../methods/method-errors.ts'
import { asIfSent, copyOf, errorJson, errorOfWire } from '../wire.ts'
import type { Caller } from './caller.ts'

export class Call implements Request {
  readonly number: number
  readonly id: string
  readonly method: string
  readonly input: unknown
  readonly key: string | undefined
  options: CallOptions | undefined
  readonly operation = currentOperation()
  /** The method runs in its own caller's context, whichever call came before it. */
  readonly around = captureContext()
  isRepeat = false
  timeoutMs = 0
  /** The call's index in the caller's table of waiting calls. */
  slot = 0
  /** True while a host has the call. */
  isOut = false
  isOver = false
  /** Present while the call waits for its client's earlier tells to the same actor. */
  heldBack: AbortController | undefined
  /** Removes the listener from the caller's signal. */
  unlisten: (() => void) | undefined
  readonly #owner: Caller
  readonly #startMs = workStart()
  #deadlineMs: number | undefined
  #scheduler: { readonly isPaused: boolean } | undefined
  #inspectedAgeMs = 0
  #settled: Promise<unknown> | undefined
  #resolve: ((result: unknown) => void) | undefined
  #reject: ((error: unknown) => void) | undefined

  constructor(
    owner: Caller,
    number: number,
    id: string,
    method: string,
    input: unknown,
    key: string | undefined,
  ) {
    this.#owner = owner
    this.number = number
    this.id = id
    this.method = method
    this.input = input
    this.key = key
  }

  /** Returns the promise for the user. Call it after the first attempt has started. */
  promise(): Promise<unknown> {
    return (
      this.#settled ??
      new Promise((resolve, reject) => {
        this.#resolve = resolve
        this.#reject = reject
      })
    )
  }

  /** To find cycles, runs `look` where the async stack shows who awaits this call, at `minAgeMs` and each doubling. */
  inspect(minAgeMs: number, nowMs: number, look: () => void): void {
    const ageMs = nowMs - this.deadlineMs + this.timeoutMs
    if (ageMs <= Math.max(minAgeMs, 2 * this.#inspectedAgeMs)) return
    this.#inspectedAgeMs = ageMs
    const resolve = this.#resolve
    const answer = this.promise()
    const lookThenAnswer = async (): Promise<unknown> => {
      // The caller's promise takes one microtask to start following this one.
      await Promise.resolve().then()
      look()
      return await answer
    }
    resolve?.(lookThenAnswer())
  }

  get isAwaitedHere(): boolean {
    return !this.isOver
  }

  get keepMs(): number | undefined {
    return this.#owner.kind.stated.keepKeysFor
  }

  get caller(): string {
    return this.#owner.name
  }

  /** The timeout starts at the first read of this, but not while the call only waits for this process's CPU. */
  get deadlineMs(): number {
    const deadlineMs = this.#deadlineMs ?? this.#owner.clock.monotonicMs() + this.timeoutMs
    if (this.#scheduler?.isPaused !== false) this.#deadlineMs = deadlineMs
    return deadlineMs
  }

  waitIn(scheduler: { readonly isPaused: boolean } | undefined): void {
    this.#scheduler = scheduler
  }

  serial(): string {
    return `${this.#owner.name}.${this.number}`
  }

  /** Called by a host in this process. The result is converted as if it had crossed the network. */
  succeed(result: unknown, json: string | undefined): void {
    const convert = this.#owner.kind.copiesValues ? copyOf : asIfSent
    try {
      // A later method may have changed the result while this call waited for the store.
      this.deliver(json && !Object.isFrozen(result) ? parseExactJson(json) : convert('the result', result))
    } catch (error) {
      this.fail(error)
    }
  }

  deliver(result: unknown): void {
    if (!this.#end(false)) return
    if (this.#resolve === undefined) this.#settled = Promise.resolve(result)
    else this.#resolve(result)
  }

  fail(error: unknown): void {
    if (!this.#end(true)) return
    if (this.#reject === undefined) this.#settled = Promise.reject(error)
    else this.#reject(error)
  }

  refuse(error: unknown): void {
    if (isMissingMethod(error) && this.#owner.isDeploying(this.method)) return this.again(false)
    this.fail(isAlthingError(error) ? withOutcome(error, this.isRepeat ? 'unknown' : 'none') : error)
  }

  again(mayBeStored: boolean): void {
    this.isOut = false
    this.isRepeat ||= mayBeStored
    if (!this.isOver) this.#owner.park(this)
  }

  #end(hasFailed: boolean): boolean {
    if (this.isOver) return false
    this.isOver = true
    if (this.#startMs !== undefined)
      countSince(this.#startMs, 'actor_call', this.#owner.workName(this.method), hasFailed)
    if (this.#resolve !== undefined) {
      // If the call is still in its actor's mailbox, it must not start.
      this.#deadlineMs = 0
      this.unlisten?.()
      this.heldBack?.abort()
      this.#owner.forget(this)
    }
    return true
  }
}

/** A call with `copyValues`: its error passes through JSON, even if the actor runs in this process. */
export class CopiedCall extends Call {
  override fail(error: unknown): void {
    super.fail(isAlthingError(error) ? error : errorOfWire(parseExactJson(errorJson(error))))
  }
}
