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
  /** A mutating call's errors carry an outcome. Repeating it must be harmless: it carries a session stamp. */
  readonly isMutation: boolean
  /** For a mutation without a stamp: it is not sent again once it may have been applied. */
  readonly isOnce?: boolean
  /** The address of the node to ask now, where that is not the leader of the pool's group. */
  at?(): string | undefined
  /** Any node can answer from its own copy: the one that will probably be the first is asked, not the leader. */
  readonly isLocal?: boolean
  /** Asked when a node sheds the call. New work then fails at once, since a retry would add to the load. */
  readonly isNewWork?: (() => boolean) | undefined
  /** See {@link finishingFlag}. */
  readonly isFinishing?: boolean | undefined
  /** Reads the reply. May throw what the store refused. */
  decode(body: unknown): T
  readonly options: CallOptions
  readonly timeoutMs: number
  readonly bursts?: BurstTracker
  /** The node may hold the request this long before it answers. Meanwhile, the connection's pings detect a dead node. */
  readonly holdMs?: number | undefined
  /** Hears of each failure after which the call is made again. */
  noticed?(error: AlthingError): void
}

/** An attempt without an answer for this long is made again, elsewhere. */
const attemptTimeoutMs = 2_000
/** A shorter silence says nothing of the node. */
const minSilenceMs = 100
const backoff = { minMs: 10, maxMs: 500 }
/** A node is not believed when it asks to be left alone for longer. */
const maxRetryAfterMs = 30_000

/** Failures that say something of the node, not of the call: another node, or the same one later, may serve it. */
const nodeProblems: ReadonlySet<ErrorCode> = new Set([
  'node-failed',
  'not-member',
  'closed',
  'unavailable',
  'overloaded',
  'timeout',
])
/** Of these, those after which the node serves nothing any more. */
const lastWords: ReadonlySet<ErrorCode> = new Set(['node-failed', 'not-member', 'closed'])

/**
 * Makes a call at whatever node can serve it, again and again until it succeeds, is refused, or its time is over. That is safe: reads and renewals
 * may be repeated, and a command is applied once however often it arrives (thesis section 6.3).
 */
export function callCluster<T>(world: World, pool: EndpointPool, request: CallRequest<T>): Promise<T> {
  const call = new Call(world, pool, request)
  const bound = {
    timeoutMs: request.timeoutMs,
    bursts: request.bursts,
    // A node answers from its own copy without a quorum, and a held request is silent on purpose.
    health: request.isLocal === true || request.holdMs ? undefined : pool.healthSlot?.health,
    isWrite: request.isMutation,
    outcome: () => call.outcome,
    abandoned: () => call.abandon(),
    lastError: () => call.lastError,
  }
  return withDeadline<T>(world, request.options, bound, (settle, pending) => call.start(settle, pending))
}

class Call<T> {
  readonly #world: World
  readonly #pool: EndpointPool
  readonly #request: CallRequest<T>
  readonly #fixedDeadlineMs: number
  #pending: PendingCall | undefined
  #settle: Settle<T> | undefined
  #attempts = 0
  #ended = false
  #isUnderWay = false
  /** If it is sent again all the same, it finishes work. */
  #wasShed = false
  /** Of the listener at the pool; 0: none. */
  #closeListener = 0
  /** Some attempt may have reached the store without its answer reaching us. */
  #mayBeApplied = false
  #timer: Timer | undefined
  /** When the first attempt that failed began, and who led then. */
  #failure: { readonly sinceMs: number; readonly leader: number } | undefined
  /** Some node said that it knows no leader. */
  #isLeaderless = false
  /** That asked for the call. */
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
    return this.#mayBeApplied || this.#isUnderWay ? 'unknown' : 'none'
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
    if (!this.#ended) this.#tellLeaderless()
    this.#ended = true
    this.#timer?.cancel()
    this.#pool.offClose(this.#closeListener)
  }

  /** For traces: a leader that was silent until there was another is missing too. */
  #tellLeaderless(): void {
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
    const ready = address === undefined ? this.#anyReady() : this.#pool.readyAt(address)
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

  #anyReady(): RpcConnection | undefined {
    return this.#request.isLocal === true ? this.#pool.nearest() : this.#pool.ready()
  }

  #send(connection: RpcConnection): void {
    const { method, body, isLocal, isFinishing, holdMs = 0 } = this.#request
    const sentMs = this.#world.clock.monotonicMs()
    const { leader } = this.#pool
    const remainingMs = Math.max(1, this.#deadlineMs - sentMs)
    let id = 0
    let isAnswered = false
    this.#isUnderWay = true
    const { framesReceived } = connection
    // One caller's short deadline must not cost all others their connection.
    const isHasty = (): boolean =>
      remainingMs < (connection.framesReceived > framesReceived ? attemptTimeoutMs : minSilenceMs)
    const waitMs = Math.min(Math.max(attemptTimeoutMs, holdMs + attemptTimeoutMs / 2), remainingMs)
    let isFirstWait = true
    const unanswered = (): void => {
      // After a pause of this process, timers fire before the answer is read.
      const wasPaused = isFirstWait && this.#world.clock.monotonicMs() - sentMs > waitMs + attemptTimeoutMs
      isFirstWait = false
      // Reconnecting would send every call in flight to a busy node again.
      const isBusy = connection.isBusy || isHasty() || wasPaused
      const movedMs = connection.framesReceived > framesReceived ? this.#pending?.movedMs : undefined
      const moreMs =
        attemptTimeoutMs - (isBusy ? 0 : this.#world.clock.monotonicMs() - (movedMs ?? -Infinity))
      if (moreMs >= 1) {
        this.#timer = this.#world.timers.after(moreMs, unanswered)
        return
      }
      isAnswered = true
      connection.forget(id)
      this.#failure ??= { sinceMs: sentMs, leader }
      this.#pool.distrust(connection)
      this.#failed(
        new AlthingError('timeout', `${connection.address} does not answer`, { outcome: 'unknown' }),
      )
    }
    this.#timer = this.#world.timers.after(waitMs, unanswered)
    id = connection.request(
      method,
      remainingMs,
      isFinishing === true || this.#wasShed ? finishingFlag : 0,
      body,
      {
        done: (error, reply) => {
          if (isAnswered) return
          isAnswered = true
          this.#timer?.cancel()
          if (error === undefined && isLocal === true)
            this.#pool.answered(connection, this.#world.clock.monotonicMs() - sentMs)
          if (error === undefined) return this.#succeeded(reply)
          this.#failure ??= { sinceMs: sentMs, leader }
          this.#failed(error, connection)
        },
      },
    )
  }

  #succeeded(body: unknown): void {
    this.#isUnderWay = false
    if (this.#ended) return
    this.abandon()
    try {
      this.#settle?.resolve(this.#request.decode(body))
    } catch (error) {
      this.#settle?.reject(this.#refined(error))
    }
  }

  /** No node could be reached: of this attempt at least nothing will ever be applied. */
  #notSent(error: AlthingError): void {
    if (this.#ended) return
    if (error.code === 'unavailable') this.#again(error)
    else this.#reject(this.#refined(error))
  }

  #failed(error: AlthingError, connection?: RpcConnection): void {
    this.#isUnderWay = false
    if (this.#ended) return
    if (error.outcome !== 'none') this.#mayBeApplied = true
    if (!isNodeProblem(error)) {
      this.#reject(this.#refined(error))
      return
    }
    if (connection !== undefined && lastWords.has(error.code)) this.#pool.distrust(connection)
    // A node that only points to another is well.
    else if (connection !== undefined && error.code === 'unavailable' && error.details?.['ask'] === undefined)
      this.#pool.avoid(connection)
    this.#again(error)
  }

  #again(error: AlthingError): void {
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
    if (error.code === 'overloaded' && !this.#waitsOut(error, delayMs)) {
      const { outcome } = this
      this.#reject(outcome === undefined ? error : withOutcome(error, outcome))
      return
    }
    this.#timer = this.#world.timers.after(delayMs, () => this.#attempt())
  }

  /** A call that may have been applied goes on while it has time, to learn its outcome. */
  #waitsOut(overload: AlthingError, delayMs: number): boolean {
    if (this.#world.clock.monotonicMs() + delayMs >= this.#deadlineMs) return false
    const isShed = overload.details?.['place'] !== undefined
    this.#wasShed ||= isShed
    return !isShed || this.outcome === 'unknown' || this.#request.isNewWork?.() !== true
  }

  /** Back-off with jitter; a node that says how long it wants to be left alone is left alone for that long, and clients do not come back all at once. */
  #delayMs(error: AlthingError): number {
    const { random } = this.#world
    const askedMs = error.code === 'overloaded' ? retryAfterMsOf(error) : 0
    if (askedMs > 0) return Math.min(maxRetryAfterMs, askedMs) * (1 + random.float() / 4)
    return backoffMs(random, backoff, this.#attempts++)
  }

  /**
   * The store's refusal is its answer to this command; only a lost session leaves open what an earlier attempt did. Where there was no earlier
   * attempt the one copy sent is the one refused.
   */
  #refined(error: unknown): unknown {
    if (!isAlthingError(error) || !this.#request.isMutation) return error
    // Two refusals come without a look at what earlier attempts did: the session is gone, or the command was kept out of the log.
    if (error.code === 'session-expired' || error.code === 'no-space')
      return withOutcome(error, this.#mayBeApplied ? 'unknown' : 'none')
    return error.outcome === undefined ? withOutcome(error, 'none') : error
  }
}

/** A full disk concerns one node, and then that node says that the call may be repeated; a full store concerns all. */
function isNodeProblem(error: AlthingError): boolean {
  return nodeProblems.has(error.code) || (error.code === 'no-space' && error.retryable)
}
