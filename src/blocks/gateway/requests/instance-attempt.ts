import type { AttemptFailure, ProxyRequest } from '../../../core/contracts/http.ts'
import { endHttp } from '../../../core/contracts/http-tracing.ts'
import type { Operation } from '../../../core/contracts/tracing.ts'
import type { Clock, Logger } from '../../../core/contracts/world.ts'
import type { ServiceInstance } from '../../discovery/discovery-types.ts'
import type { RequestScope } from '../../discovery/failure-spread.ts'
import type { OutcomeOfAttempt } from '../../discovery/outlier-ejection.ts'
import { isTimeUp, limitsInHeaders } from '../../resilience/scope-headers.ts'
import type { GatewayCounters } from '../gateway-metrics.ts'
import type { GatewayPolicy, SettledAttempt } from '../balancing/gateway-policy.ts'
import type { Session } from '../balancing/session-table.ts'
import type { RouteAttempt } from './recent-routes.ts'
import { isBlameless } from './retry-verdict.ts'

export interface AttemptContext {
  readonly policy: GatewayPolicy
  readonly counters: GatewayCounters
  readonly clock: Clock
  readonly logger: Logger
  readonly service: string
}

/** The accounting for one attempt at one instance: it updates that instance's load, latency and failures. */
export class InstanceAttempt {
  readonly instance: ServiceInstance
  /** The record that `gateway.why` shows. */
  readonly record: { -readonly [Field in keyof RouteAttempt]: RouteAttempt[Field] }
  /** The attempt's span, if tracing is on. */
  span: Operation | undefined
  /** Undefined if a failure concerns the whole instance. */
  scope: RequestScope | undefined
  #session: Session | undefined
  readonly #context: AttemptContext
  readonly #request: ProxyRequest
  readonly #sentMs: number
  #load: 'requests' | 'tunnels' | undefined

  constructor(
    context: AttemptContext,
    request: ProxyRequest,
    instance: ServiceInstance,
    record: RouteAttempt,
    sentMs: number,
  ) {
    this.#context = context
    this.#request = request
    this.instance = instance
    this.record = record
    this.#sentMs = sentMs
    this.#countAs('requests')
    context.policy.sent(instance.id, sentMs)
  }

  /** Keeps the session from being rebalanced until this attempt ends. */
  hold(session: Session): void {
    this.#session = session
    session.requests += 1
  }

  answered(status: number, nowMs: number): void {
    endHttp(this.span, status)
    // A 504 at the client's own deadline says nothing about the instance's health or speed.
    const spentMs = this.record.startedMs + nowMs - this.#sentMs
    const isCutShort = status === 504 && isTimeUp(limitsInHeaders(this.#request.headers).leftMs - spentMs)
    this.record.durationMs = this.#settle('replied', nowMs, isCutShort)
    if (isCutShort) return
    // With these statuses, an instance reports that it could not serve the request.
    if (status === 502 || status === 504) this.judge('failure', `status ${status}`, nowMs)
    else this.judge('success', '', nowMs)
    if (status === 101) this.#countAs('tunnels')
  }

  failed(failure: AttemptFailure): void {
    const { phase, kind, message } = failure
    const text = `${phase}: ${kind}: ${message}`
    this.#context.counters.countFailure(kind)
    this.span?.end('failed', text)
    this.giveUp('failed', text)
    if (phase === 'connect') this.scope = undefined
    if (!isBlameless(failure)) this.judge(kind === 'refused' ? 'refused' : 'failure', message)
  }

  giveUp(outcome: SettledAttempt['outcome'], failure: string): void {
    this.record.durationMs = this.#settle(outcome)
    this.record.failure = failure
    this.end()
  }

  /** Stops counting the attempt as load on the instance. Safe to call more than once. */
  end(): void {
    if (this.#load === undefined) return
    if (this.record.durationMs === undefined) this.#settle('abandoned')
    this.#countAs(undefined)
    if (this.#session !== undefined) this.#session.requests -= 1
    this.span?.end('succeeded')
  }

  /** Records an outcome for outlier detection, which may eject the instance. */
  judge(outcome: OutcomeOfAttempt, cause: string, nowMs = this.#context.clock.monotonicMs()): void {
    if (this.#context.policy.record(this.instance.id, outcome, cause, nowMs, this.scope))
      reportEjection(this.#context, this.instance, cause)
  }

  /** Ends the wait for a reply, and returns how long it took. */
  #settle(
    outcome: SettledAttempt['outcome'],
    nowMs = this.#context.clock.monotonicMs(),
    isCutShort = false,
  ): number {
    const tellsLatency = !isCutShort && hasSmallBody(this.#request)
    this.#context.policy.settled(this.instance.id, { sentMs: this.#sentMs, outcome, tellsLatency }, nowMs)
    return nowMs - this.#sentMs
  }

  #countAs(load: 'requests' | 'tunnels' | undefined): void {
    if (this.#load !== undefined) this.#context.policy.count(this.instance.id, this.#load, -1)
    if (load !== undefined) this.#context.policy.count(this.instance.id, load, 1)
    this.#load = load
  }
}

export function reportEjection(context: AttemptContext, instance: ServiceInstance, cause: string): void {
  const details = { service: context.service, instance: instance.id, address: instance.address, cause }
  context.counters.count('ejections')
  context.logger.log(
    'warn',
    'the gateway ejected a failing instance, and routes around it until the ejection ends',
    details,
  )
}

/** Latency counts only for small bodies, since a long upload's time depends on the client too. */
function hasSmallBody({ headers }: ProxyRequest): boolean {
  return headers['transfer-encoding'] === undefined && Number(headers['content-length'] ?? 0) <= 64 * 1024
}
