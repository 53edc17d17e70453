import { createDeferred } from '../../core/base/deferred.ts'
import { AlthingError, type ErrorCode, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { isShed } from '../../core/contracts/retry-after.ts'
import { currentOperation } from '../../core/contracts/tracing.ts'
import { abortedError, pause, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { AttemptContext, attemptWithin, type Work } from './attempt.ts'
import type { Bulkhead } from './bulkhead.ts'
import { type CallScope, currentScope } from '../../core/block/call-scope.ts'
import type { CallOutcome } from './circuit-breaker.ts'
import type { Deciders } from './policy-rules.ts'
import type { RateLimit } from './rate-limit.ts'
import { isTimeUp } from './scope-headers.ts'
import type { SkippingClock } from '../../core/block/skipped-time.ts'
import { retryHintOf } from '../../core/retries/retry-errors.ts'
import { currentAttempt, type WorkAttempt } from '../../core/retries/work-attempt.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { judgeFailure } from '../../core/retries/judge-failure.ts'
import { discardBody, isClientResponse } from '../../core/retries/http-failure.ts'

export type Refuser = 'breaker' | 'limit' | 'bulkhead' | 'level' | 'operator'

/** An operator's override of a circuit breaker: `open` rejects all calls, and `closed` lets them through. */
export type ForcedState = 'open' | 'closed'

/** Errors of the caller. */
const blameless: ReadonlySet<ErrorCode> = new Set([
  'aborted',
  'closed',
  'conflict',
  'invalid-argument',
  'missing-guarantee',
  'not-found',
  'permission-denied',
  'stale-token',
  'too-large',
])

export type PolicyWorld = Pick<World, 'clock' | 'timers' | 'random'>

/** Shared by all calls of one policy. */
export interface PolicyState {
  readonly name: string
  readonly world: PolicyWorld
  readonly isFailure: (error: unknown) => boolean
  readonly isBadAnswer: (answer: unknown) => boolean
  readonly counts: Record<'calls' | 'failures' | 'timeouts' | 'retries' | 'hedges' | 'fallbacks', number>
  readonly refused: Record<Refuser, number>
  rules: Deciders
  level: number
  forced: ForcedState | undefined
  /** The last failure. */
  problem: unknown
  /** When the dependency last shed a call. */
  shedAtMs?: number
}

/** A breaker is never in this phase, so it ignores the attempt. */
const noPhase = -1
/** Under a policy without a time limit, a caller's deadline of this length counts: else no hang would ever be a failure. */
const ampleMs = 5_000
const sheddingMs = 2_000
/** A longer `Retry-After` is left to the caller, since a job or step waits without holding a process. */
const maxRetryAfterMs = 60_000
const midwayAdvice =
  ', and a retry repeats the calls that it has passed; give each call its own step or job, or raise limit.wait'

/**
 * One call under a policy. Each attempt takes four steps:
 *
 *     enter (operator, breaker, limit, bulkhead) -> attempt -> judge -> pause before the next
 */
export class PolicyCall {
  readonly #policy: PolicyState
  /** Rules that change meanwhile are for later calls. */
  readonly #rules: Deciders
  readonly #scope: CallScope | undefined
  /** On the monotonic clock. Absent when there is none: `Infinity` would take memory of its own in each call. */
  readonly #endMs: number | undefined
  readonly #signal: AbortSignal | undefined
  readonly #isOnce: boolean
  /** Absent with a fallback, since a refusal then repeats nothing. */
  readonly #work: WorkAttempt | undefined
  #attempts = 0
  /** Of the breaker, when it let the attempt through. */
  #phase = noPhase
  #startedMs = 0
  /** The caller gives the attempt less time than the policy does. */
  #isHurried = false

  constructor(policy: PolicyState, signal: AbortSignal | undefined, isOnce: boolean, hasFallback: boolean) {
    this.#policy = policy
    this.#rules = policy.rules
    this.#scope = currentScope()
    this.#endMs = endOf(policy, this.#scope)
    this.#signal = signal
    this.#isOnce = isOnce
    this.#work = hasFallback || policy.rules.midwayWaitMs === undefined ? undefined : currentAttempt()
    policy.counts.calls += 1
    policy.rules.retry?.begin()
  }

  /** Not an async function: that would add a tenth to the cost of a call that succeeds. */
  run<T>(work: Work<T>, key: string | undefined): Promise<T> {
    try {
      const turn = this.#enter(key)
      if (turn !== undefined) this.#traceWait(turn)
      return turn === undefined ? this.#judged(work, key) : turn.then(() => this.#judged(work, key))
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #judged<T>(work: Work<T>, key: string | undefined): Promise<T> {
    try {
      return Promise.resolve(this.#attempt(work)).then(
        (answer) => this.#answered(answer, work, key),
        (error: unknown) => this.#failed(error, work, key),
      )
    } catch (error) {
      return this.#failed(error, work, key)
    }
  }

  #answered<T>(answer: T, work: Work<T>, key: string | undefined): Promise<T> | T {
    try {
      if (this.#isGood(answer)) return answer
    } catch (error) {
      return this.#failed(error, work, key)
    }
    return this.#pauseBeforeNext(undefined, answer).then((isDue) => {
      if (isDue && isClientResponse(answer)) discardBody(answer)
      return isDue ? this.run(work, key) : answer
    })
  }

  async #failed<T>(error: unknown, work: Work<T>, key: string | undefined): Promise<T> {
    if (!this.#isBlamed(error) || !(await this.#pauseBeforeNext(error))) throw error
    return await this.run(work, key)
  }

  /** A promise only where there is something to wait for. Throws when the attempt may not be made. */
  #enter(key: string | undefined): Promise<void> | undefined {
    const tokens = this.#rules.limit?.of(key)
    this.#attempts += 1
    this.#phase = this.#admit()
    if (tokens === undefined) return this.#enterBulkhead()
    const waitMs = tokens.take(this.#nowMs())
    if (waitMs === 0) this.#work?.passed.add(tokens)
    return waitMs > 0 ? this.#untilAllowed(tokens, waitMs) : this.#enterBulkhead()
  }

  /** The phase of the breaker in which the attempt is made. */
  #admit(): number {
    const { name, forced, level } = this.#policy
    const { breaker, offFrom } = this.#rules
    if (this.#leftMs() <= 0)
      throw refusal('timeout', `the deadline of a call to ${name} passed before it began`)
    if (forced === 'open') throw this.#refusal('operator', `an operator has switched off calls to ${name}`)
    if (forced === undefined && level >= offFrom)
      throw this.#refusal('level', `calls to ${name} are switched off at degradation level ${level}`, {
        level,
      })
    if (breaker?.isClosed === true) return breaker.phase
    // Nothing is learned from calls that an open breaker would not have let through.
    if (breaker === undefined || forced === 'closed') return noPhase
    const retryAfterMs = Math.ceil(breaker.admit(this.#nowMs()))
    if (retryAfterMs === 0) return breaker.phase
    throw this.#refusal(
      'breaker',
      `the circuit breaker of ${name} is open because of recent failures, so the call was rejected`,
      { retryAfterMs },
    )
  }

  async #untilAllowed(tokens: RateLimit, waitMs: number): Promise<void> {
    const { name, world } = this.#policy
    const { limit, midwayWaitMs } = this.#rules
    const sinceMs = this.#nowMs()
    const budgetMs = this.#leftMs()
    const { skip }: SkippingClock = world.clock
    for (let leftMs = waitMs; leftMs > 0; leftMs = tokens.take(this.#nowMs())) {
      const stop = this.#work?.passed.has(tokens) ? this.#work.owner.signal : undefined
      const endMs = sinceMs + Math.min((stop ? midwayWaitMs : limit?.waitMs) ?? 0, budgetMs)
      const asked = tokens.ask?.(this.#nowMs())
      const mayWait = asked !== undefined || this.#nowMs() + leftMs <= endMs
      const wait = (signal?: AbortSignal) => pause(world, leftMs, signal, true)
      if (mayWait && stop && skip && !asked) skip(Math.ceil(leftMs))
      else if (mayWait)
        await (asked ?? (stop ? withAnySignal([this.#signal, stop], wait) : wait(this.#signal)))
      if (mayWait && !this.#hasLeft() && !stop?.aborted) continue
      const message = `the rate limit of ${name} is reached${stop ? midwayAdvice : ''}`
      throw this.#withdraw('limit', message, leftMs, stop && { isMidway: true })
    }
    this.#work?.passed.add(tokens)
    await this.#enterBulkhead()
  }

  #enterBulkhead(): Promise<void> | undefined {
    const { bulkhead } = this.#rules
    return bulkhead === undefined || bulkhead.tryEnter() ? undefined : this.#untilRoom(bulkhead)
  }

  async #untilRoom(bulkhead: Bulkhead): Promise<void> {
    const { name, world } = this.#policy
    const { promise: room, resolve: enter } = createDeferred<void>()
    const leave = bulkhead.queue(enter)
    const waitMs = Math.min(bulkhead.waitMs, this.#leftMs())
    if (leave !== undefined) await settledWithin(world, untilAborted(room, this.#signal), waitMs)
    if (leave?.() === false) return
    const message = `the concurrency limit of ${name} is reached: ${bulkhead.underWay} calls are in flight`
    throw this.#withdraw('bulkhead', message, bulkhead.waitMs)
  }

  /** The breaker let the attempt through, but it is not made. Returns the error for the caller. */
  #withdraw(by: Refuser, message: string, waitMs: number, details?: object): AlthingError {
    this.#rules.breaker?.withdraw(this.#phase)
    if (this.#signal?.aborted === true) return abortedError(this.#signal)
    return this.#refusal(by, message, { retryAfterMs: Math.ceil(waitMs), ...details })
  }

  #refusal(by: Refuser, message: string, details: Readonly<Record<string, number>> = {}): AlthingError {
    this.#policy.refused[by] += 1
    return refusal(by === 'limit' || by === 'bulkhead' ? 'overloaded' : 'unavailable', message, {
      by,
      ...details,
    })
  }

  #attempt<T>(work: Work<T>): Promise<T> | T {
    if (this.#rules.isTimed) this.#startedMs = this.#nowMs()
    const context = new AttemptContext(this.#policy.world.clock, this.#attempts, this.#endMs)
    const isPlain = this.#rules.isPlain && this.#signal === undefined && this.#endMs === undefined
    return isPlain ? work(context) : this.#attemptWithin(work, context)
  }

  #attemptWithin<T>(work: Work<T>, context: AttemptContext): Promise<T> {
    const { name, world, counts } = this.#policy
    const timeoutMs = Math.min(this.#rules.timeoutMs, this.#leftMs())
    const isBounded = Number.isFinite(Math.min(this.#rules.timeoutMs, this.#rules.deadlineMs))
    this.#isHurried =
      this.#endMs === this.#scope?.deadlineMs && timeoutMs < (isBounded ? this.#rules.timeoutMs : ampleMs)
    const hedgeMs = this.#isOnce ? Number.POSITIVE_INFINITY : this.#rules.hedgeMs
    return attemptWithin(world, work, context, { name, counts, timeoutMs, hedgeMs, signal: this.#signal })
  }

  #isGood(answer: unknown): boolean {
    const isBad = this.#policy.isBadAnswer(answer)
    if (isBad && this.#isCutShort(undefined)) return this.#abandon()
    if (isBad && this.#isConflict(answer)) this.#leave(undefined, false)
    else this.#leave(isBad ? 'failure' : 'success', isBad)
    if (isBad) this.#policy.counts.failures += 1
    return !isBad
  }

  /** Whether the error speaks against the dependency. It does when the user's `isFailure` throws at it. */
  #isBlamed(error: unknown): boolean {
    if (this.#isCutShort(error)) return this.#abandon()
    let isBlamed = true
    try {
      isBlamed = this.#policy.isFailure(error)
      return isBlamed
    } finally {
      if (isBlamed) {
        this.#policy.counts.failures += 1
        this.#policy.problem = error
      }
      const isDown = isBlamed && !isRefusedBehind(error) && !this.#isShedding(error)
      this.#leave(isDown && !this.#isConflict(error) ? 'failure' : undefined, isOverload(error))
    }
  }

  /** It is worth a retry, but comes from a healthy server. */
  #isConflict(failure: unknown): boolean {
    return judgeFailure(failure).status === 409
  }

  /** An open breaker would also stop the calls that a shedding server still answers. Some of its calls time out too. */
  #isShedding(error: unknown): boolean {
    if (isShed(error)) this.#policy.shedAtMs = this.#nowMs()
    else if (!isAlthingError(error, 'timeout')) return false
    return this.#nowMs() - (this.#policy.shedAtMs ?? -Infinity) < sheddingMs
  }

  /** The caller has left, or its own time is up. */
  #isCutShort(error: unknown): boolean {
    if (this.#hasLeft() || (this.#isHurried && isTimeUp(this.#leftMs()))) return true
    // The work may listen to the request's signal by itself.
    const reason: unknown = this.#scope?.signal?.reason
    return (
      isAlthingError(reason, 'aborted') &&
      (error === reason || (error as Error | undefined)?.cause === reason)
    )
  }

  /** Ends an attempt that is neither good nor to blame. */
  #abandon(): false {
    this.#rules.bulkhead?.leave(undefined, false)
    this.#rules.breaker?.withdraw(this.#phase)
    return false
  }

  /** `outcome` undefined: the attempt says nothing about the dependency. */
  #leave(outcome: CallOutcome | undefined, isOverload: boolean): void {
    const { breaker, bulkhead, isTimed } = this.#rules
    if (breaker === undefined && bulkhead === undefined) return
    const nowMs = breaker === undefined && !isTimed ? 0 : this.#nowMs()
    const durationMs = isTimed ? nowMs - this.#startedMs : 0
    bulkhead?.leave(durationMs, isOverload)
    if (outcome === undefined) breaker?.withdraw(this.#phase)
    else breaker?.record(this.#phase, outcome, durationMs, nowMs)
  }

  /** False: there is to be no further attempt. `error` undefined: the answer was bad. */
  async #pauseBeforeNext(error: unknown, failure = error): Promise<boolean> {
    const { world, counts } = this.#policy
    const { retry, breaker } = this.#rules
    if (retry === undefined || (this.#isOnce && !isUndone(error))) return false
    // `reject` and `retryAfter` are for the job or step that made the call.
    if (Object.keys(retryHintOf(error)).length > 0) return false
    if (this.#hasLeft() || this.#scope?.retriesLeft === 0) return false
    const nowMs = this.#nowMs()
    // The error says more than a refusal would.
    if (breaker?.state(nowMs) === 'open') return false
    const askedMs = judgeFailure(failure).retryAfterMs ?? 0
    if (askedMs > maxRetryAfterMs) return false
    const pauseMs = Math.max(askedMs, retry.next(this.#attempts, error, nowMs, world.random) ?? Infinity)
    if (pauseMs >= this.#leftMs()) return false
    if (this.#scope !== undefined) this.#scope.retriesLeft -= 1
    counts.retries += 1
    await pause(world, pauseMs, this.#signal, true)
    this.#traceLostTime(nowMs)
    return !this.#hasLeft()
  }

  #traceWait(turn: Promise<void>): void {
    const operation = currentOperation()
    if (operation === undefined) return
    const sinceMs = this.#nowMs()
    const end = (): void => operation.add('althing.limit.waited_ms', this.#nowMs() - sinceMs)
    turn.then(end, end)
  }

  /** Only a policy that has repeated a call reads the clock for each: of the very first failure, the pause alone is told. */
  #traceLostTime(failedMs: number): void {
    const operation = currentOperation()
    if (operation === undefined) return
    operation.add('althing.retry.lost_ms', this.#nowMs() - (this.#startedMs || failedMs))
    this.#rules.isTimed = true
  }

  #nowMs(): number {
    return this.#policy.world.clock.monotonicMs()
  }

  #leftMs(): number {
    return this.#endMs === undefined ? Number.POSITIVE_INFINITY : this.#endMs - this.#nowMs()
  }

  #hasLeft(): boolean {
    return this.#signal?.aborted === true
  }
}

function endOf(
  { rules: { deadlineMs }, world }: PolicyState,
  scope: CallScope | undefined,
): number | undefined {
  const ownMs = deadlineMs === Number.POSITIVE_INFINITY ? deadlineMs : world.clock.monotonicMs() + deadlineMs
  const endMs = scope === undefined ? ownMs : Math.min(ownMs, scope.deadlineMs)
  return endMs === Number.POSITIVE_INFINITY ? undefined : endMs
}

function isUndone(error: unknown): boolean {
  return isAlthingError(error) && error.outcome === 'none'
}

/**
 * The dependency is well, but a breaker of its own is open. Breakers that open because of another breaker would wait for each other: the trial of the first fails while
 * the second is still open.
 */
function isRefusedBehind(error: unknown): boolean {
  return isAlthingError(error, 'unavailable') && error.details?.['by'] === 'breaker'
}

/** Whether an error speaks against the dependency, where a policy is not told otherwise. */
export function isFailure(error: unknown): boolean {
  return !isAlthingError(error) || !blameless.has(error.code)
}

/** The defaults of a policy's options. A rejection says that the request is wrong, not that the dependency is down. */
export const usualOptions: Pick<PolicyState, 'isFailure' | 'isBadAnswer'> = {
  isFailure: (error) => retryHintOf(error).reason !== 'rejected' && mayPass(error, isFailure(error)),
  isBadAnswer: (answer) => isClientResponse(answer) && mayPass(answer, false),
}

function mayPass(failure: unknown, withoutStatus: boolean): boolean {
  const { action, status } = judgeFailure(failure)
  return action === 'retry' && (status !== undefined || withoutStatus)
}

function isOverload(error: unknown): boolean {
  return isAlthingError(error, 'overloaded') || isAlthingError(error, 'timeout') || isShed(error)
}
