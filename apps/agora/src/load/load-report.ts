import { LatencyHistogram } from './latency-histogram.ts'
import { interactions, type LoadRequest } from './load-agent.ts'
import type { AuditResult } from './load-audit.ts'
import type { LoadLine } from './load-line.ts'

const signIns = ['register', 'connect', 'attach'] as const
export const operations = [...interactions, ...signIns] as const
export type OperationName = (typeof operations)[number]

const slowMs = 1_000
const maxKinds = 50
/** Missed posts that arrive later than this after a reconnect count from their own time. */
const returnKeptMs = 60_000

export interface LatencySummary {
  readonly count: number
  readonly p50: number
  readonly p90: number
  readonly p99: number
  readonly max: number
}

type Counts = Readonly<Record<string, number>>

/** What the run knows at its end, and the report does not. */
export interface RunFacts {
  readonly agents: number
  /** Online when the run was stopped. */
  readonly connected: number
  readonly seconds: number
  /** Of the pushes that a sample of the agents should have got. */
  readonly pushSample: { readonly arrived: number; readonly missed: number }
  readonly audit: AuditResult
}

/** What a run has shown. Times in milliseconds. */
export interface LoadSummary extends RunFacts {
  /** Interactions, answered or not. */
  readonly requests: number
  readonly requestsPerSecond: number
  readonly writes: number
  /** Of all interactions, from the time they were due. */
  readonly latency: LatencySummary
  /** Of those that succeeded, and of signing in. */
  readonly operations: Readonly<Record<OperationName, LatencySummary>>
  readonly transports: { readonly link: number; readonly http: number }
  /** By operation and code: `clap: not-found`. */
  readonly errors: Counts
  readonly errorShare: number
  /** Attempts that were repeated, by the reason. */
  readonly retries: Counts
  /** Attempts to come online that failed, by the reason. They are not interactions. */
  readonly signInErrors: Counts
  /** How late the load was in sending: the most of each tick. */
  readonly lag: LatencySummary
  /** Posts that reached followers. */
  readonly pushed: number
  readonly pushDelay: LatencySummary
  /** Of links and of agents' own sockets. */
  readonly reconnects: number
  /** Of the HTTP requests of agents with a socket, the share answered by the node of that socket; 1 when none is known. */
  readonly sessionsKept: number
  readonly sessionRequests: number
  /** HTTP requests by the node that answered. */
  readonly nodes: Counts
}

class Second {
  due = 0
  answered = 0
  writes = 0
  errors = 0
  retries = 0
  pushed = 0
  maxLagMs = 0
  readonly latency = new LatencyHistogram()
  readonly pushDelay = new LatencyHistogram()
  readonly onlinePushDelay = new LatencyHistogram()
  readonly trouble = new Map<number, [atMs: number, slow: number, failed: number]>()
}

/** Counts by kind. Kinds come from outside: past the bound they share one name. */
class Tally {
  total = 0
  readonly #counts = new Map<string, number>()

  add(kind: string): void {
    const name = this.#counts.has(kind) || this.#counts.size < maxKinds ? kind : 'other'
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
    this.total += 1
  }

  /** The most frequent first. */
  get counts(): Counts {
    return Object.fromEntries([...this.#counts].sort(([, a], [, b]) => b - a))
  }
}

/** Counts of a run, and of its current second. */
export class LoadReport {
  reconnects = 0
  sockets = 0
  pushed = 0
  readonly #operations = new Map<string, LatencyHistogram>(
    operations.map((name) => [name, new LatencyHistogram()]),
  )
  readonly #latency = new LatencyHistogram()
  readonly #pushDelay = new LatencyHistogram()
  readonly #lag = new LatencyHistogram()
  readonly #errors = new Tally()
  readonly #retries = new Tally()
  readonly #signInErrors = new Tally()
  readonly #nodes = new Tally()
  readonly #transports = { link: 0, http: 0 }
  /** When each agent that lost its connection first asked for a new one, oldest first. */
  readonly #returnedMs = new Map<string, number>()
  #second = new Second()
  #writes = 0
  #sessionRequests = 0
  #sessionKept = 0

  get sessionsKept(): number {
    return this.#sessionRequests === 0 ? 1 : this.#sessionKept / this.#sessionRequests
  }

  due(count: number, lagMs: number): void {
    this.#second.due += count
    this.#second.maxLagMs = Math.max(this.#second.maxLagMs, lagMs)
    this.#lag.add(lagMs)
  }

  succeeded(request: LoadRequest, nowMs: number, isWrite: boolean): void {
    const ms = nowMs - request.dueMs
    this.#operations.get(request.op)?.add(ms)
    this.#second.latency.add(ms)
    this.#second.answered += 1
    if (isWrite) this.#second.writes += 1
    if (request.isOnLink) this.#transports.link += 1
    else this.#transports.http += 1
    if (ms > slowMs) this.#troubleOf(request)[1] += 1
  }

  failed(request: LoadRequest, nowMs: number, code: string): void {
    // An outage hits every operation alike.
    this.#errors.add(code.startsWith('no answer') ? code : `${request.op}: ${code}`)
    this.#second.latency.add(nowMs - request.dueMs)
    this.#second.errors += 1
    this.#troubleOf(request)[2] += 1
  }

  retried(code: string): void {
    this.#retries.add(code)
    this.#second.retries += 1
  }

  signedIn(how: (typeof signIns)[number], ms: number): void {
    this.#operations.get(how)?.add(ms)
  }

  notSignedIn(code: string): void {
    this.#signInErrors.add(code)
  }

  /** An agent that has lost its connection asks for the posts that it missed. */
  returning(handle: string): void {
    if (!this.#returnedMs.has(handle)) this.#returnedMs.set(handle, Date.now())
  }

  gotPush(to: readonly string[], postedMs: number): void {
    const nowMs = Date.now()
    let onlineMs = nowMs
    for (const handle of to) {
      onlineMs = Math.min(onlineMs, this.#returnedMs.get(handle) ?? postedMs)
      if (onlineMs <= postedMs) break
    }
    this.pushed += to.length
    this.#second.pushed += to.length
    this.#second.pushDelay.add(nowMs - postedMs)
    this.#second.onlinePushDelay.add(nowMs - Math.max(onlineMs, postedMs))
  }

  /** A request of an agent whose socket is on `session` was answered by `node`. */
  answeredBy(node: string | undefined, session: string | undefined): void {
    if (node === undefined) return
    this.#nodes.add(node)
    if (session === undefined) return
    this.#sessionRequests += 1
    if (node === session) this.#sessionKept += 1
  }

  /** Ends the second, and starts the next. */
  line(facts: Pick<LoadLine, 'atMs' | 'process' | 'online' | 'isJoining'>): LoadLine {
    const { latency, pushDelay, onlinePushDelay, trouble, maxLagMs, ...counts } = this.#second
    this.#second = new Second()
    this.#latency.merge(latency)
    this.#pushDelay.merge(pushDelay)
    this.#writes += counts.writes
    for (const [handle, atMs] of this.#returnedMs) {
      if (facts.atMs - atMs < returnKeptMs) break
      this.#returnedMs.delete(handle)
    }
    return {
      ...facts,
      ...counts,
      sockets: this.sockets,
      histogram: latency.toJSON(),
      pushDelay: pushDelay.toJSON(),
      onlinePushDelay: onlinePushDelay.toJSON(),
      maxLagMs: Math.round(maxLagMs),
      trouble: [...trouble.values()],
    }
  }

  /** Of the seconds that have ended. */
  summary(run: RunFacts): LoadSummary {
    const requests = this.#latency.count
    return {
      ...run,
      requests,
      requestsPerSecond: Math.round((requests / run.seconds) * 10) / 10,
      writes: this.#writes,
      latency: summaryOf(this.#latency),
      operations: Object.fromEntries(
        [...this.#operations].map(([name, histogram]) => [name, summaryOf(histogram)]),
      ) as Record<OperationName, LatencySummary>,
      transports: this.#transports,
      errors: this.#errors.counts,
      errorShare: requests === 0 ? 0 : this.#errors.total / requests,
      retries: this.#retries.counts,
      signInErrors: this.#signInErrors.counts,
      lag: summaryOf(this.#lag),
      pushed: this.pushed,
      pushDelay: summaryOf(this.#pushDelay),
      reconnects: this.reconnects,
      sessionsKept: this.sessionsKept,
      sessionRequests: this.#sessionRequests,
      nodes: this.#nodes.counts,
    }
  }

  #troubleOf({ dueMs }: LoadRequest): [atMs: number, slow: number, failed: number] {
    const atMs = secondOf(dueMs)
    const trouble = this.#second.trouble.get(atMs) ?? [atMs, 0, 0]
    this.#second.trouble.set(atMs, trouble)
    return trouble
  }
}

/** The end of the wall clock's second that a time of `performance.now()` lies in. */
export function secondOf(ms: number): number {
  return (Math.floor((performance.timeOrigin + ms) / 1_000) + 1) * 1_000
}

function summaryOf(histogram: LatencyHistogram): LatencySummary {
  const round = (ms: number): number => Math.round(ms * 100) / 100
  return {
    count: histogram.count,
    p50: round(histogram.percentile(50)),
    p90: round(histogram.percentile(90)),
    p99: round(histogram.percentile(99)),
    max: round(histogram.max),
  }
}
