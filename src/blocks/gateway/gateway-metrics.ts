import type { ErrorCode } from '../../core/contracts/errors.ts'
import type { AttemptFailure } from '../../core/contracts/http.ts'
import type { MoveCause } from './balancing/gateway-policy.ts'
import { Histogram } from '../../core/metrics/histogram.ts'

/** A histogram of the time until response headers arrived. */
export interface ReplyTimes {
  /** Non-cumulative histogram buckets, each with its upper bound in seconds. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[]
  readonly count: number
  readonly secondsTotal: number
}

const replyTimeBounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]

/** A gateway's counters since it started, and its current gauges, as plain JSON. */
export interface GatewayMetrics {
  /** The number of requests received. */
  readonly requests: number
  /** The number of requests that matched no rule. */
  readonly unrouted: number
  /** Forwarded responses by status class. `1xx` counts WebSocket upgrades. */
  readonly replies: Readonly<Record<'1xx' | '2xx' | '3xx' | '4xx' | '5xx', number>>
  /** The number of requests that the gateway rejected, by error code. */
  readonly refusals: Readonly<Partial<Record<ErrorCode, number>>>
  /** Failed attempts, by kind. */
  readonly failures: Readonly<Record<AttemptFailure['kind'], number>>
  /** The number of retries. */
  readonly retries: number
  /** The number of retries and hedged requests that were skipped because the retry budget was used up. */
  readonly retriesDenied: number
  /** Requests sent to a second instance because the first took long. */
  readonly hedges: number
  /** The number of hedged requests that the second instance answered first. */
  readonly hedgesWon: number
  /** The number of responses that an instance aborted midway. */
  readonly broken: number
  /** The number of requests whose client disconnected before the response was complete. */
  readonly abandoned: number
  /** How many times an instance was ejected. */
  readonly ejections: number
  /** Sessions that were moved to another instance, by cause. */
  readonly moves: Readonly<Record<MoveCause, number>>
  /** The total number of WebSockets opened. */
  readonly tunnelsOpened: number
  /** The number of requests in flight. */
  readonly requestsOpen: number
  /** The number of open WebSockets. */
  readonly tunnelsOpen: number
  /** The number of sticky sessions tracked. */
  readonly sessions: number
  readonly replyTimes: ReplyTimes
}

type NumericCounter = {
  [Name in keyof GatewayCounters]: GatewayCounters[Name] extends number ? Name : never
}[keyof GatewayCounters]

/** The counters of one service, or of the whole gateway. A service's counters also update the gateway's. */
export class GatewayCounters {
  requests = 0
  unrouted = 0
  replies = { '1xx': 0, '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 }
  refusals: Partial<Record<ErrorCode, number>> = {}
  failures: Record<AttemptFailure['kind'], number> = {
    refused: 0,
    timeout: 0,
    reset: 0,
    malformed: 0,
    'too-large': 0,
  }
  retries = 0
  retriesDenied = 0
  hedges = 0
  hedgesWon = 0
  broken = 0
  abandoned = 0
  ejections = 0
  moves: Record<MoveCause, number> = { gone: 0, ejected: 0, draining: 0, unhealthy: 0, full: 0, failed: 0 }
  tunnelsOpened = 0
  requestsOpen = 0
  tunnelsOpen = 0
  readonly #replyTimes = new Histogram(replyTimeBounds)
  readonly #gatewayTotals: GatewayCounters | undefined

  constructor(gatewayTotals?: GatewayCounters) {
    this.#gatewayTotals = gatewayTotals
  }

  count(name: NumericCounter, change: 1 | -1 = 1): void {
    this[name] += change
    this.#gatewayTotals?.count(name, change)
  }

  countFailure(kind: AttemptFailure['kind']): void {
    this.failures[kind] += 1
    this.#gatewayTotals?.countFailure(kind)
  }

  countMove(cause: MoveCause): void {
    this.moves[cause] += 1
    this.#gatewayTotals?.countMove(cause)
  }

  /** `tookMs` is the time until the reply's head arrived. */
  countReply(status: number, tookMs: number): void {
    if (status !== 101) this.#replyTimes.add(tookMs / 1_000)
    const kind = `${Math.floor(status / 100)}xx`
    if (kind in this.replies) this.replies[kind as keyof typeof this.replies] += 1
    this.#gatewayTotals?.countReply(status, tookMs)
  }

  countRefusal(code: ErrorCode): void {
    this.refusals[code] = (this.refusals[code] ?? 0) + 1
    this.#gatewayTotals?.countRefusal(code)
  }

  snapshot(sessions: number): GatewayMetrics {
    // The clone has the public fields only.
    const counts: Omit<GatewayMetrics, 'sessions' | 'replyTimes'> = structuredClone(this)
    return { ...counts, sessions, replyTimes: structuredClone(this.#replyTimes) }
  }
}
