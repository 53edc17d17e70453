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

/** Whether a request may be sent again after a failure. */
export type Repetition =
  /** Always. It changes nothing, and its errors carry no outcome. */
  | 'read'
  /** Always, because it is idempotent. */
  | 'repeatable'
  /** Only if no earlier attempt was or will be applied. */
  | 'once'

/** Sends a request to a member, and calls `done` at most once. Returns a function that cancels it. */
export interface Attempt<T> {
  (
    endpoint: Endpoint,
    headers: CallHeaders,
    done: (error: AlthingError | undefined, value?: T) => void,
  ): () => void
  /** The size of the request, which stays in memory until the call ends. */
  readonly bytes?: number
}

export interface EtcdCall<T> {
  readonly attempt: Attempt<T>
  readonly repetition: Repetition
  /** Default true. If false, a member that is cut off from the others answers too. */
  readonly needsLeader?: boolean
  readonly options: CallOptions
}

/** Creates an attempt of a unary call. It encodes the request now, so the caller may reuse its buffers. */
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

/** The limits on calls in flight and their bytes. Beyond them, calls fail with `overloaded`. */
const maxCalls = 20_000
const maxBytes = 256 * 1024 * 1024
/** Starting thousands of gRPC streams blocks the loop for seconds. Calls with their own timeout are exempt. */
const maxSent = 256

/** A member that is silent for this long is avoided, if there is another. */
const silenceMs = 2_000
const pauses = { minMs: 20, maxMs: 500 }

/** Errors that are the member's fault, and not the request's. */
const memberProblems: ReadonlySet<ErrorCode> = new Set(['unavailable', 'timeout', 'overloaded'])

/** Sends calls to any etcd member that answers, and retries them until their timeout. */
export class EtcdCalls {
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #authentication: Authentication
  /** The timeout of calls that do not set their own. */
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

  /** Makes a call that changes nothing. See {@link EtcdCall.needsLeader}. */
  read<T>(attempt: Attempt<T>, options: CallOptions, needsLeader = true): Promise<T> {
    return this.make({ repetition: 'read', needsLeader, options, attempt })
  }

  /** Returns a function that gives each of several calls the rest of one shared timeout. */
  sharing(options: CallOptions): () => CallOptions {
    const { clock } = this.#world
    const deadlineMs = clock.monotonicMs() + (options.timeoutMs ?? this.timeoutMs)
    return () => ({ ...options, timeoutMs: Math.max(1, deadlineMs - clock.monotonicMs()) })
  }

  /** Returns the token to send, if the server requires one. */
  token(endpoint: Endpoint): Promise<string | undefined> {
    return this.#authentication.token(endpoint)
  }

  forgetToken(): void {
    this.#authentication.forget()
  }

  /** See {@link Authentication.renewsAfter}. */
  renewsTokenAfter(error: AlthingError): boolean {
    return this.#authentication.renewsAfter(error)
  }

  /** Calls in flight fail with `closed`. */
  close(): void {
    for (const call of this.#running) call.close()
  }
}

/** One call and its attempts. It tracks whether any attempt may have been applied. */
class Call<T> {
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #authentication: Authentication
  readonly #request: EtcdCall<T>
  readonly #deadlineMs: number
  #settle: Settle<T> | undefined
  #onEnd: (() => void) | undefined
  #pending: PendingCall | undefined
  #attempts = 0
  #silences = 0
  #isOver = false
  #isInFlight = false
  /** True if an earlier attempt may have reached the store without an answer. */
  #mayBeApplied = false
  #cancel: (() => void) | undefined
  #lastEndpoint: Endpoint | undefined
  #timer: Timer | undefined
  #hasRenewedToken = false
  /** Returns the error to report at the timeout. It is a function, since more may be known by then. */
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
    return this.#mayBeApplied || this.#isInFlight ? 'unknown' : 'none'
  }

  start(
    settle: Settle<T>,
    pending: PendingCall | undefined,
    turn: Promise<void> | undefined,
    onEnd: () => void,
  ): void {
    this.#pending = pending
    this.#settle = settle
    this.#onEnd = onEnd
    if (turn === undefined) this.#attempt()
    else void turn.then(() => this.#attempt())
  }

  /** Stops the call, because its caller no longer waits. */
  abandon(): void {
    this.#finish()
    this.#cancel?.()
    if (!this.#isInFlight || this.#lastEndpoint?.unansweredSinceMs === undefined) return
    // A call with a short timeout ends before its silence timer fires, so check here too.
    const silentMs = this.#world.clock.monotonicMs() - this.#lastEndpoint.unansweredSinceMs
    if (silentMs >= silenceMs) this.#endpoints.distrust(this.#lastEndpoint)
  }

  close(): void {
    if (this.#isOver) return
    this.#reject(new AlthingError('closed', 'the store has been closed'))
    // An answer could trigger another request, for which there is no connection any more.
    this.#cancel?.()
  }

  #attempt(): void {
    if (this.#isOver) return
    const ready = this.#endpoints.ready()
    if (ready !== undefined) return this.#send(ready)
    this.lastError = () => this.#endpoints.unreachable()
    this.#endpoints.connect().then(
      (endpoint) => this.#send(endpoint),
      (error: unknown) => this.#notSent(asAlthingError(error)),
    )
  }

  #send(endpoint: Endpoint): void {
    if (this.#isOver) return
    if (!this.#authentication.isNeeded) return this.#sendAs(endpoint, undefined)
    this.#authentication.token(endpoint).then(
      (token) => this.#sendAs(endpoint, token),
      (error: unknown) => this.#notSent(asAlthingError(error), endpoint),
    )
  }

  #sendAs(endpoint: Endpoint, token: string | undefined): void {
    if (this.#isOver) return
    this.#isInFlight = true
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
   * Starts a timer for a silent member, whose connection may be dead. A repeatable request then goes to another
   * member. Any other keeps waiting for its answer, but nothing else is sent there.
   */
  #watchSilence(endpoint: Endpoint, done: (error: AlthingError) => void): Timer {
    const sentMs = this.#world.clock.monotonicMs()
    const { generation } = endpoint
    this.#lastEndpoint = endpoint
    endpoint.unansweredSinceMs ??= sentMs
    // If more than a minority seems silent, the request itself may be slow. A fixed wait would never let it finish.
    const doublings = Math.max(0, this.#silences - Math.floor(this.#endpoints.all.length / 2))
    return this.#world.timers.after(silenceMs * 2 ** doublings, () => {
      // Sending it again would only put it at the back of the burst.
      if (this.#pending !== undefined && this.#pending.movedMs > sentMs) {
        this.#timer = this.#watchSilence(endpoint, done)
        return
      }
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

  /** Handles a failure that came before this attempt was sent. */
  #notSent(error: AlthingError, endpoint?: Endpoint): void {
    if (this.#isOver) return
    if (!memberProblems.has(error.code)) return this.#reject(error)
    if (endpoint !== undefined) this.#endpoints.avoid(endpoint)
    this.#retryLater(error)
  }

  /** Handles the failure of an attempt that was sent: retries with a new token, retries later, or rejects. */
  #failed(error: AlthingError, endpoint: Endpoint): void {
    this.#isInFlight = false
    this.#cancel = undefined
    if (this.#isOver) return
    const wasRefused = error.outcome === 'none'
    if (!wasRefused) this.#mayBeApplied = true
    if (!this.#hasRenewedToken && this.#authentication.renewsAfter(error)) {
      this.#hasRenewedToken = true
      this.#attempt()
      return
    }
    const isMemberProblem = memberProblems.has(error.code)
    if (isMemberProblem && error.code !== 'overloaded') this.#endpoints.avoid(endpoint)
    const mayRepeat = this.#request.repetition !== 'once' || wasRefused
    if (isMemberProblem && mayRepeat) this.#retryLater(error)
    else this.#reject(error)
  }

  #retryLater(error: AlthingError): void {
    this.lastError = () => error
    const delayMs = backoffMs(this.#world.random, pauses, this.#attempts++)
    const isLate = this.#world.clock.monotonicMs() + delayMs >= this.#deadlineMs
    if (isLate && this.#pending?.waitsInBurst !== true) return
    this.#timer = this.#world.timers.after(delayMs, () => this.#attempt())
  }

  /** Rejects the call. Its outcome is unknown if any attempt may have been applied, even if the last was refused. */
  #reject(error: AlthingError): void {
    const { outcome } = this
    this.#finish()
    this.#settle?.reject(outcome === undefined ? withoutOutcome(error) : withOutcome(error, outcome))
  }

  #finish(): void {
    this.#isOver = true
    this.#timer?.cancel()
    this.#onEnd?.()
  }
}

/** Removes the outcome from the error of a read. */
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
