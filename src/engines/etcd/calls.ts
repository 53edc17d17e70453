import { Slots } from '../../core/admission/slots.ts'
import { BurstTracker, type PendingCall } from '../../core/admission/burst-tracker.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { AlthingError, asAlthingError, type ErrorCode, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { defaultTimeoutMs, type Settle, withDeadline } from '../../cluster/store/deadline.ts'
import { Authentication, type EtcdUser } from './authentication.ts'
import type { CallHeaders, Endpoint } from './endpoint.ts'
import type { Endpoints } from './endpoints.ts'
import type { Method } from './messages.ts'
import type { HealthSlot } from '../../core/contracts/store-health.ts'

/** How often a request may be sent: */
export type Repetition =
  /** As often as it takes; it changes nothing, and its errors carry no outcome. */
  | 'read'
  /** As often as it takes: sent twice it does what it does sent once. */
  | 'repeatable'
  /** Again only where it is certain that no earlier copy was or will be applied. */
  | 'once'

/** Sends a request to a member; `done` is called at most once. Returns how to give up. */
export interface Attempt<T> {
  (
    endpoint: Endpoint,
    headers: CallHeaders,
    done: (error: AlthingError | undefined, value?: T) => void,
  ): () => void
  /** Held until the call is over. */
  readonly bytes?: number
}

export interface EtcdCall<T> {
  readonly attempt: Attempt<T>
  readonly repetition: Repetition
  /** Default true. Without, a member that has lost the others answers too. */
  readonly needsLeader?: boolean
  readonly options: CallOptions
}

/** Encoded here and now: what is sent, however late and often, is what the caller's buffers hold at this moment. */
export function unary<Request, Response>(
  method: Method<Request, Response>,
  request: Request,
): Attempt<Response> {
  const data = method.encode(request)
  const encoded = { ...method, encode: () => data }
  const attempt: Attempt<Response> = (endpoint, headers, done) =>
    endpoint.unary(encoded, request, headers, done)
  return Object.assign(attempt, { bytes: data.byteLength })
}

/** Calls, and bytes of their requests, under way at a time. Past it: `overloaded`. */
const maxCalls = 20_000
const maxBytes = 256 * 1024 * 1024
/** Starting thousands of gRPC streams blocks the event loop for seconds. Calls with their own timeout, such as renewals, do not count. */
const maxSent = 256

/** A member that says nothing for this long is asked no more, if another can be. */
const silenceMs = 2_000
const pauses = { minMs: 20, maxMs: 500 }

/** Failures that say something of the member, not of the call. */
const memberProblems: ReadonlySet<ErrorCode> = new Set(['unavailable', 'timeout', 'overloaded'])

/** Makes calls at whatever member answers, until their time is over. */
export class EtcdCalls {
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #authentication: Authentication
  /** Of a call that does not say itself. */
  readonly timeoutMs: number
  healthSlot: HealthSlot | undefined
  readonly #running = new Set<{ close(): void }>()
  readonly #bursts: BurstTracker
  readonly #slots = new Slots(maxSent)
  #bytes = 0

  constructor(
    world: World,
    endpoints: Endpoints,
    options: { readonly timeoutMs?: number | undefined; readonly user?: EtcdUser | undefined },
  ) {
    this.#world = world
    this.#endpoints = endpoints
    this.#bursts = new BurstTracker(world)
    this.timeoutMs = options.timeoutMs ?? defaultTimeoutMs
    this.#authentication = new Authentication(world, options.user)
  }

  make<T>(request: EtcdCall<T>): Promise<T> {
    const { bytes = 0 } = request.attempt
    if (this.#running.size >= maxCalls || this.#bytes + bytes > maxBytes) {
      return Promise.reject(overloaded(request))
    }
    const timeoutMs = request.options.timeoutMs ?? this.timeoutMs
    const call = new Call<T>(this.#world, this.#endpoints, this.#authentication, request, timeoutMs)
    const bound = {
      timeoutMs,
      bursts: this.#bursts,
      health: request.needsLeader === false ? undefined : this.healthSlot?.health,
      isWrite: request.repetition !== 'read',
      outcome: () => call.outcome,
      abandoned: () => call.abandon(),
      lastError: () => call.lastError(),
    }
    return withDeadline<T>(this.#world, request.options, bound, (settle, pending) => {
      this.#running.add(call)
      this.#bytes += bytes
      const slots = request.options.timeoutMs === undefined ? this.#slots : undefined
      const turn = slots?.enter()
      call.start(settle, pending, turn, () => {
        if (!this.#running.delete(call)) return
        this.#bytes -= bytes
        if (turn === undefined) slots?.leave()
        else void turn.then(() => slots?.leave())
      })
    })
  }

  /** The options of calls that share the time of one. */
  sharing(options: CallOptions): () => CallOptions {
    const { clock } = this.#world
    const deadlineMs = clock.monotonicMs() + (options.timeoutMs ?? this.timeoutMs)
    return () => ({ ...options, timeoutMs: Math.max(1, deadlineMs - clock.monotonicMs()) })
  }

  /** The token to show, where the server asks who calls. */
  token(endpoint: Endpoint): Promise<string | undefined> {
    return this.#authentication.token(endpoint)
  }

  forgetToken(): void {
    this.#authentication.forget()
  }

  /** As {@link Authentication.renewsAfter}. */
  renewsTokenAfter(error: AlthingError): boolean {
    return this.#authentication.renewsAfter(error)
  }

  /** Calls under way end with `closed`. */
  close(): void {
    for (const call of this.#running) call.close()
  }
}

class Call<T> {
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #authentication: Authentication
  readonly #request: EtcdCall<T>
  readonly #deadlineMs: number
  #settle: Settle<T> | undefined
  #over: (() => void) | undefined
  #pending: PendingCall | undefined
  #attempts = 0
  #silences = 0
  #isOver = false
  #isUnderWay = false
  /** An earlier attempt may have reached the store without its answer reaching us. */
  #mayBeApplied = false
  #cancel: (() => void) | undefined
  #askedAt: Endpoint | undefined
  #timer: Timer | undefined
  #hasRenewedToken = false
  /** Asked for when the time is over: by then more is known. */
  lastError: () => AlthingError | undefined = () => undefined

  constructor(
    world: World,
    endpoints: Endpoints,
    authentication: Authentication,
    request: EtcdCall<T>,
    timeoutMs: number,
  ) {
    this.#world = world
    this.#endpoints = endpoints
    this.#authentication = authentication
    this.#request = request
    this.#deadlineMs = world.clock.monotonicMs() + timeoutMs
  }

  get outcome(): 'none' | 'unknown' | undefined {
    if (this.#request.repetition === 'read') return undefined
    return this.#mayBeApplied || this.#isUnderWay ? 'unknown' : 'none'
  }

  start(
    settle: Settle<T>,
    pending: PendingCall | undefined,
    turn: Promise<void> | undefined,
    over: () => void,
  ): void {
    this.#pending = pending
    this.#settle = settle
    this.#over = over
    if (turn === undefined) this.#attempt()
    else void turn.then(() => this.#attempt())
  }

  /** The caller waits no longer. */
  abandon(): void {
    this.#isOver = true
    this.#timer?.cancel()
    this.#cancel?.()
    this.#over?.()
    if (!this.#isUnderWay || this.#askedAt?.unansweredSinceMs === undefined) return
    // Calls with short timeouts end before their own watch for silence does.
    const silentMs = this.#world.clock.monotonicMs() - this.#askedAt.unansweredSinceMs
    if (silentMs >= silenceMs) this.#endpoints.distrust(this.#askedAt)
  }

  close(): void {
    if (this.#isOver) return
    this.#reject(new AlthingError('closed', 'the store has been closed'))
    // An answer may have another request follow it, for which there is no connection any more.
    this.#cancel?.()
  }

  #attempt(): void {
    if (this.#isOver) return
    const ready = this.#endpoints.ready()
    if (ready !== undefined) {
      this.#send(ready)
      return
    }
    this.lastError = () => this.#endpoints.unreachable()
    this.#endpoints.connect().then(
      (endpoint) => this.#send(endpoint),
      (error: unknown) => this.#notSent(asAlthingError(error)),
    )
  }

  #send(endpoint: Endpoint): void {
    if (this.#isOver) return
    if (!this.#authentication.isNeeded) {
      this.#sendAs(endpoint, undefined)
      return
    }
    this.#authentication.token(endpoint).then(
      (token) => this.#sendAs(endpoint, token),
      (error: unknown) => this.#notSent(asAlthingError(error), endpoint),
    )
  }

  #sendAs(endpoint: Endpoint, token: string | undefined): void {
    if (this.#isOver) return
    this.#isUnderWay = true
    let isDone = false
    const done = (error: AlthingError | undefined, value?: T): void => {
      if (isDone) return
      isDone = true
      this.#timer?.cancel()
      if (error === undefined) this.#succeeded(value as T)
      else this.#failed(error, endpoint)
    }
    this.#timer = this.#watchSilence(endpoint, done)
    const headers = { token, needsLeader: this.#request.needsLeader ?? true }
    this.#cancel = this.#request.attempt(endpoint, headers, done)
  }

  /**
   * A connection over which nothing has come since the request went out may be dead without a sign, and its member may stand still. What may be repeated goes
   * elsewhere; what may not waits on for its answer, but nothing else is sent there.
   */
  #watchSilence(endpoint: Endpoint, done: (error: AlthingError) => void): Timer {
    const sentMs = this.#world.clock.monotonicMs()
    const { generation } = endpoint
    this.#askedAt = endpoint
    endpoint.unansweredSinceMs ??= sentMs
    // If more than a minority seems silent, the request itself may be slow. A fixed wait would never let it finish.
    const doublings = Math.max(0, this.#silences - Math.floor(this.#endpoints.all.length / 2))
    return this.#world.timers.after(silenceMs * 2 ** doublings, () => {
      // Sending it again would only put it at the back of the burst.
      if ((this.#pending?.movedMs ?? -Infinity) > sentMs)
        return void (this.#timer = this.#watchSilence(endpoint, done))
      const isSilent = endpoint.generation === generation && endpoint.lastHeardMs < sentMs
      if (isSilent) this.#endpoints.distrust(endpoint)
      if (this.#request.repetition === 'once') return
      this.#silences++
      this.#cancel?.()
      done(new AlthingError('timeout', `etcd at ${endpoint.address} does not answer`, { outcome: 'unknown' }))
    })
  }

  #succeeded(value: T): void {
    if (this.#isOver) return
    this.#finish()
    this.#settle?.resolve(value)
  }

  /** Of this attempt at least nothing will ever be applied. */
  #notSent(error: AlthingError, endpoint?: Endpoint): void {
    if (this.#isOver) return
    if (!memberProblems.has(error.code)) {
      this.#reject(error)
      return
    }
    if (endpoint !== undefined) this.#endpoints.avoid(endpoint)
    this.#again(error)
  }

  #failed(error: AlthingError, endpoint: Endpoint): void {
    this.#isUnderWay = false
    this.#cancel = undefined
    if (this.#isOver) return
    const wasRefused = error.outcome === 'none'
    if (!wasRefused) this.#mayBeApplied = true
    if (!this.#hasRenewedToken && this.#authentication.renewsAfter(error)) {
      this.#hasRenewedToken = true
      this.#attempt()
      return
    }
    const isOfMember = memberProblems.has(error.code)
    if (isOfMember && error.code !== 'overloaded') this.#endpoints.avoid(endpoint)
    const mayRepeat = this.#request.repetition !== 'once' || wasRefused
    if (isOfMember && mayRepeat) this.#again(error)
    else this.#reject(error)
  }

  #again(error: AlthingError): void {
    this.lastError = () => error
    const delayMs = backoffMs(this.#world.random, pauses, this.#attempts++)
    const isLate = this.#world.clock.monotonicMs() + delayMs >= this.#deadlineMs
    if (isLate && this.#pending?.waitsInBurst !== true) return
    this.#timer = this.#world.timers.after(delayMs, () => this.#attempt())
  }

  /** A refusal is the answer to this attempt; an earlier one that may have been applied makes the outcome of the call unknown all the same. */
  #reject(error: AlthingError): void {
    const { outcome } = this
    this.#finish()
    this.#settle?.reject(outcome === undefined ? withoutOutcome(error) : withOutcome(error, outcome))
  }

  #finish(): void {
    this.#isOver = true
    this.#timer?.cancel()
    this.#over?.()
  }
}

/** A read has none; what refused it was worded for calls that change something. */
function withoutOutcome(error: AlthingError): AlthingError {
  if (error.outcome === undefined) return error
  const { cause, retryable, details } = error
  return new AlthingError(error.code, error.message, { cause, retryable, details })
}

function overloaded({ repetition }: EtcdCall<unknown>): AlthingError {
  return new AlthingError(
    'overloaded',
    `more than ${maxCalls} calls, or ${maxBytes} bytes of requests, are already waiting for etcd; retry later`,
    { details: { limit: maxCalls }, ...(repetition === 'read' ? {} : { outcome: 'none' as const }) },
  )
}
