import type { BurstTracker, PendingCall } from '../../core/admission/burst-tracker.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { AlthingError, type ErrorCode, isAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import { retryAfterMsOf } from '../../core/contracts/retry-after.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { currentOperation } from '../../core/contracts/tracing.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import { type Settle, withDeadline } from '../store/deadline.ts'
import type { EndpointPool } from './endpoint-pool.ts'
import { finishingFlag, type Method } from './protocol.ts'
import type { RpcConnection } from './rpc-connection.ts'

export interface CallRequest<T> {
  readonly method: Method
  readonly body: unknown
  /** Whether the call changes data. Its errors then carry an outcome, and a session stamp makes retries harmless. */
  readonly isMutation: boolean
  /** Marks a mutation without a session stamp. It is not resent once it may have been applied. */
  readonly isOnce?: boolean
  /** Returns the address of the node to ask, if that is not the leader of the pool's group. */
  at?(): string | undefined
  /** Whether any node can answer from its own replica. The nearest node is then asked, not the leader. */
  readonly isLocal?: boolean
  /** Whether the call starts new work. If an overloaded node sheds such a call, it fails, since a retry adds load. */
  readonly isNewWork?: (() => boolean) | undefined
  /** Whether the call finishes work, such as a job. Nodes serve those first, and never shed them. */
  readonly isFinishing?: boolean | undefined
  /** Decodes the reply. It may throw the store's refusal. */
  decode(body: unknown): T
  readonly options: CallOptions
  readonly timeoutMs: number
  readonly bursts?: BurstTracker
  /** The node may hold the request this long before it answers. Meanwhile, the connection's pings detect a dead node. */
  readonly holdMs?: number | undefined
  /** Called with each failure that leads to a retry. */
  noticed?(error: AlthingError): void
}

/** An attempt without an answer for this long is retried on another node. */
const attemptTimeoutMs = 2_000
/** A silence shorter than this says nothing about the node's health. */
const minSilenceMs = 100
const backoff = { minMs: 10, maxMs: 500 }
/** The longest `retryAfterMs` from a node that is honoured. */
const maxRetryAfterMs = 30_000

/** Errors caused by the node, not by the call. Another node, or the same one later, may serve it. */
const nodeProblems: ReadonlySet<ErrorCode> = new Set([
  'node-failed',
  'not-member',
  'closed',
  'unavailable',
  'overloaded',
  'timeout',
])
/** The node errors after which that node serves nothing any more. */
const fatalNodeErrors: ReadonlySet<ErrorCode> = new Set(['node-failed', 'not-member', 'closed'])

/**
 * Sends a call to a node that can serve it, and retries until it succeeds, is refused, or times out. Retries are
 * safe: reads and renewals are idempotent, and sessions apply a command only once (Raft thesis, section 6.3).
 */
export function callCluster<T>(world: World, pool: EndpointPool, request: CallRequest<T>): Promise<T> {
  const call = new Call(world, pool, request)
  const limits = {
    timeoutMs: request.timeoutMs,
    bursts: request.bursts,
    // A local read needs no quorum, and a held request waits on purpose, so neither shows the store's health.
    health: request.isLocal === true || request.holdMs ? undefined : pool.healthSlot?.health,
    isWrite: request.isMutation,
    outcome: () => call.outcome,
    abandoned: () => call.abandon(),
    lastError: () => call.lastError,
  }
  return withDeadline<T>(world, request.options, limits, (settle, pending) => call.start(settle, pending))
}

/** One call, across all its attempts. */
class Call<T> {
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #request: CallRequest<T>
  readonly #fixedDeadlineMs: number
  #pending: PendingCall | undefined
  #settle: Settle<T> | undefined
  #attempts = 0
  #ended = false
  #isInFlight = false
  /** True once a node has shed the call. Its retries are marked as finishing work, so they are not shed again. */
  #wasShed = false
  /** The ID of this call's close listener at the pool, or 0. */
  #closeListener = 0
  /** True if an earlier attempt may have reached the store without its reply reaching this client. */
  #mayBeApplied = false
  #timer: Timer | undefined
  /** When the first failed attempt began, and which node led then. */
  #failure: { readonly sinceMs: number; readonly leader: number } | undefined
  /** True if some node replied that it knows no leader. */
  #isLeaderless = false
  /** The traced operation that made the call. */
  readonly #operation = currentOperation()
  lastError: AlthingError | undefined

  constructor(world: World, pool: EndpointPool, request: CallRequest<T>) {
    this.#world = world
    this.#pool = pool
    this.#request = request
    this.#fixedDeadlineMs = world.clock.monotonicMs() + request.timeoutMs
  }

  get outcome(): 'none' | 'unknown' | undefined {
    if (!this.#request.isMutation) return undefined
    return this.#mayBeApplied || this.#isInFlight ? 'unknown' : 'none'
  }

  get #deadlineMs(): number {
    return this.#pending?.deadlineMs(this.#fixedDeadlineMs, this.#request.timeoutMs) ?? this.#fixedDeadlineMs
  }

  start(settle: Settle<T>, pending: PendingCall | undefined): void {
    this.#pending = pending
    this.#settle = settle
    this.#closeListener = this.#pool.onClose(() => this.#closed())
    this.#attempt()
  }

  abandon(): void {
    if (!this.#ended) this.#traceMissingLeader()
    this.#ended = true
    this.#timer?.cancel()
    this.#pool.offClose(this.#closeListener)
  }

  /** Adds the time spent without a leader to the trace. A leader that was silent until replaced counts too. */
  #traceMissingLeader(): void {
    if (this.#failure === undefined || this.#operation === undefined) return
    const { sinceMs, leader } = this.#failure
    const { leader: next } = this.#pool
    const isReplaced = leader !== 0 && next !== 0 && next !== leader
    if (!this.#isLeaderless && !isReplaced) return
    this.#operation.add('althing.leader.missing_ms', this.#world.clock.monotonicMs() - sinceMs)
  }

  #closed(): void {
    if (this.#ended) return
    const { outcome } = this
    this.#reject(new AlthingError('closed', 'the store has been closed', { outcome }))
  }

  #reject(error: unknown): void {
    this.abandon()
    this.#settle?.reject(error)
  }

  #attempt(): void {
    if (this.#ended) return
    const address = this.#request.at?.()
    const ready = address === undefined ? this.#openConnection() : this.#pool.readyAt(address)
    if (ready !== undefined) {
      this.#send(ready)
      return
    }
    const connecting = address === undefined ? this.#pool.connect() : this.#pool.connectTo(address)
    connecting.then(
      (connection) => {
        if (!this.#ended) this.#send(connection)
      },
      (error: unknown) => this.#notSent(error as AlthingError),
    )
  }

  #openConnection(): RpcConnection | undefined {
    return this.#request.isLocal === true ? this.#pool.nearest() : this.#pool.ready()
  }

  /** Sends one attempt. If the node stays silent, it drops the connection, and the call is retried elsewhere. */
  #send(connection: RpcConnection): void {
    const { method, body, isLocal, isFinishing, holdMs = 0 } = this.#request
    const sentMs = this.#world.clock.monotonicMs()
    const { leader } = this.#pool
    const remainingMs = Math.max(1, this.#deadlineMs - sentMs)
    let id = 0
    let isSettled = false
    this.#isInFlight = true
    const framesAtStart = connection.framesReceived
    const waitMs = Math.min(Math.max(attemptTimeoutMs, holdMs + attemptTimeoutMs / 2), remainingMs)
    let isFirstWait = true
    const checkSilence = (): void => {
      const nowMs = this.#world.clock.monotonicMs()
      const isAnsweringOthers = connection.framesReceived > framesAtStart
      // One caller's short deadline must not cost all other callers their connection.
      const hasShortDeadline = remainingMs < (isAnsweringOthers ? attemptTimeoutMs : minSilenceMs)
      // After this process has stalled, timers fire before a waiting reply is read.
      const wasPaused = isFirstWait && nowMs - sentMs > waitMs + attemptTimeoutMs
      isFirstWait = false
      // Keep waiting for a busy node, since reconnecting would send it every call in flight again.
      const isExcused = connection.isBusy || hasShortDeadline || wasPaused
      // In a burst, the silence counts from the last answer to a call ahead of this one.
      const movedMs = isAnsweringOthers ? this.#pending?.movedMs : undefined
      const silentMs = movedMs === undefined ? attemptTimeoutMs : nowMs - movedMs
      const extraWaitMs = isExcused ? attemptTimeoutMs : attemptTimeoutMs - silentMs
      if (extraWaitMs >= 1) {
        this.#timer = this.#world.timers.after(extraWaitMs, checkSilence)
        return
      }
      isSettled = true
      connection.forget(id)
      this.#failure ??= { sinceMs: sentMs, leader }
      this.#pool.distrust(connection)
      this.#failed(
        new AlthingError('timeout', `${connection.address} does not answer`, { outcome: 'unknown' }),
      )
    }
    this.#timer = this.#world.timers.after(waitMs, checkSilence)
    const flags = isFinishing === true || this.#wasShed ? finishingFlag : 0
    id = connection.request(method, remainingMs, flags, body, {
      done: (error, reply) => {
        if (isSettled) return
        isSettled = true
        this.#timer?.cancel()
        if (error === undefined && isLocal === true)
          this.#pool.answered(connection, this.#world.clock.monotonicMs() - sentMs)
        if (error === undefined) return this.#succeeded(reply)
        this.#failure ??= { sinceMs: sentMs, leader }
        this.#failed(error, connection)
      },
    })
  }

  #succeeded(body: unknown): void {
    this.#isInFlight = false
    if (this.#ended) return
    this.abandon()
    try {
      this.#settle?.resolve(this.#request.decode(body))
    } catch (error) {
      this.#settle?.reject(this.#withFinalOutcome(error))
    }
  }

  /** Handles a failure to connect. This attempt, at least, will never be applied. */
  #notSent(error: AlthingError): void {
    if (this.#ended) return
    if (error.code === 'unavailable') this.#retry(error)
    else this.#reject(this.#withFinalOutcome(error))
  }

  /** Handles a failed attempt. A problem of the node leads to a retry, and any other error ends the call. */
  #failed(error: AlthingError, connection?: RpcConnection): void {
    this.#isInFlight = false
    if (this.#ended) return
    if (error.outcome !== 'none') this.#mayBeApplied = true
    if (!isNodeProblem(error)) {
      this.#reject(this.#withFinalOutcome(error))
      return
    }
    if (connection !== undefined && fatalNodeErrors.has(error.code)) this.#pool.distrust(connection)
    // A node that merely redirects to another one is healthy.
    else if (connection !== undefined && error.code === 'unavailable' && error.details?.['ask'] === undefined)
      this.#pool.avoid(connection)
    this.#retry(error)
  }

  #retry(error: AlthingError): void {
    this.lastError = error
    this.#failure ??= { sinceMs: this.#world.clock.monotonicMs(), leader: this.#pool.leader }
    this.#isLeaderless ||= error.details?.['leader'] === 0
    this.#request.noticed?.(error)
    if (error.code === 'overloaded') this.#pool.healthSlot?.health?.answered(this.#request.isMutation)
    if (this.#request.isOnce === true && this.#mayBeApplied) {
      this.#reject(withOutcome(error, 'unknown'))
      return
    }
    const delayMs = this.#delayMs(error)
    if (error.code === 'overloaded' && !this.#retriesOverload(error, delayMs)) {
      const { outcome } = this
      this.#reject(outcome === undefined ? error : withOutcome(error, outcome))
      return
    }
    this.#timer = this.#world.timers.after(delayMs, () => this.#attempt())
  }

  /** Whether to retry after `overloaded`. A call that may have been applied does, to learn its outcome. */
  #retriesOverload(overload: AlthingError, delayMs: number): boolean {
    if (this.#world.clock.monotonicMs() + delayMs >= this.#deadlineMs) return false
    const isShed = overload.details?.['place'] !== undefined
    this.#wasShed ||= isShed
    return !isShed || this.outcome === 'unknown' || this.#request.isNewWork?.() !== true
  }

  /** The delay before a retry: the node's `retryAfterMs` if it gave one, or else a backoff. Both have jitter. */
  #delayMs(error: AlthingError): number {
    const { random } = this.#world
    const retryAfterMs = error.code === 'overloaded' ? retryAfterMsOf(error) : 0
    if (retryAfterMs > 0) return Math.min(maxRetryAfterMs, retryAfterMs) * (1 + random.float() / 4)
    return backoffMs(random, backoff, this.#attempts++)
  }

  /** Sets a mutation's outcome on its final error. A refusal normally covers all attempts, so nothing was applied. */
  #withFinalOutcome(error: unknown): unknown {
    if (!isAlthingError(error) || !this.#request.isMutation) return error
    // The store gives these two refusals without checking whether an earlier attempt was applied.
    if (error.code === 'session-expired' || error.code === 'no-space')
      return withOutcome(error, this.#mayBeApplied ? 'unknown' : 'none')
    return error.outcome === undefined ? withOutcome(error, 'none') : error
  }
}

/** Whether another node may succeed. A node with a full disk marks `no-space` retryable; a full store does not. */
function isNodeProblem(error: AlthingError): boolean {
  return nodeProblems.has(error.code) || (error.code === 'no-space' && error.retryable)
}
