import { AlthingError, asAlthingError, type ErrorCode, refusal } from '../../../core/contracts/errors.ts'
import { retryAfterMsOf } from '../../../core/contracts/retry-after.ts'
import type {
  AttemptFailure,
  ExchangeEnd,
  ProxyExchange,
  ProxyRequest,
  ProxyStep,
} from '../../../core/contracts/http.ts'
import { type CallScope, withinScope } from '../../../core/block/call-scope.ts'
import { routeOf } from '../../discovery/failure-spread.ts'
import { busyStatuses } from '../../../core/retries/http-failure.ts'
import { isRepeatable } from '../../resilience/calls/request-form.ts'
import type { InstanceContext, ServiceClient } from '../../resilience/calls/service-client.ts'
import { httpStatusOf } from '../../../server/http/http-status.ts'

const codes: Partial<Record<AttemptFailure['kind'], ErrorCode>> = {
  timeout: 'timeout',
  'too-large': 'too-large',
}

// One request through the sidecar. It joins two loops: the service's resilience policy calls `#forward` for each
// attempt, and the proxy takes that as its `next` step. The proxy's outcome then settles the policy's attempt.
export class SidecarExchange implements ProxyExchange {
  readonly #client: ServiceClient
  readonly #request: ProxyRequest
  /** The path and query for the instance. */
  readonly #target: string
  readonly #scope: CallScope
  readonly #over = new AbortController()
  #isRunning = false
  #step = Promise.withResolvers<ProxyStep>()
  /** Settles when the attempt in flight does. */
  #attempt: PromiseWithResolvers<void> | undefined

  constructor(client: ServiceClient, request: ProxyRequest, target: string, scope: CallScope) {
    this.#client = client
    this.#request = request
    this.#target = target
    this.#scope = scope
  }

  next(): Promise<ProxyStep> {
    if (!this.#isRunning) void this.#run()
    return this.#step.promise
  }

  failed({ phase, kind, message, canReplay }: AttemptFailure): void {
    this.#step = Promise.withResolvers()
    if (!canReplay) this.#scope.retriesLeft = 0
    const outcome = phase === 'connect' ? 'none' : 'unknown'
    const code = codes[kind] ?? 'unavailable'
    this.#fail(new AlthingError(code, `${this.#client.service} did not answer: ${message}`, { outcome }))
  }

  answered(status: number): void {
    // The reply is already being forwarded, so no retry is possible, whatever its status.
    this.#scope.retriesLeft = 0
    if (!busyStatuses.includes(status)) return this.#attempt?.resolve()
    const message = `the instance responded with status ${status}`
    this.#fail(new AlthingError('unavailable', message, { outcome: 'unknown' }))
  }

  ended(_end: ExchangeEnd): void {
    this.#over.abort()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    const { method, headers } = this.#request
    const options = {
      once: !isRepeatable(method, headers),
      signal: this.#over.signal,
      route: routeOf(this.#target),
    }
    try {
      await withinScope(this.#scope, () => this.#client.run((at) => this.#forward(at), options))
    } catch (error) {
      this.#step.resolve(refuseStep(asAlthingError(error)))
    }
  }

  #forward({ address, headers, signal }: InstanceContext): Promise<void> {
    // The proxy sends only one attempt at a time.
    if (this.#attempt !== undefined) throw refusal('conflict', 'the sidecar does not support hedged requests')
    const attempt = Promise.withResolvers<void>()
    this.#attempt = attempt
    const host = this.#request.headers['host'] === undefined ? {} : { host: address }
    const requestHeaders = { ...headers, ...host }
    const target = this.#target
    this.#step.resolve({ kind: 'forward', address, target, signal, requestHeaders, replyHeaders: {} })
    return attempt.promise
  }

  #fail(error: AlthingError): void {
    const attempt = this.#attempt
    this.#attempt = undefined
    attempt?.reject(error)
  }
}

/** An exchange that refuses its request at once. */
export function refusedExchange(error: AlthingError): ProxyExchange {
  const step = refuseStep(error)
  return { next: () => step, failed: () => {}, answered: () => {}, ended: () => {} }
}

function refuseStep(error: AlthingError): ProxyStep {
  const afterMs = retryAfterMsOf(error)
  const replyHeaders: Record<string, string> =
    afterMs > 0 ? { 'retry-after': String(Math.ceil(afterMs / 1_000)) } : {}
  return { kind: 'refuse', status: httpStatusOf[error.code], error, replyHeaders }
}
