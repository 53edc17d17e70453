import { channel } from 'node:diagnostics_channel'
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { parseSharedJson } from '../../../core/contracts/values.ts'
import { AlthingError, invalidArgument, isAlthingError } from '../../../core/contracts/errors.ts'
import type { HttpAnswer, HttpClient } from '../../../core/contracts/http-client.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { isShed } from '../../../core/contracts/retry-after.ts'
import type { World } from '../../../core/contracts/world.ts'
import { routeOf } from '../../discovery/failure-spread.ts'
import type { ServiceBalancer } from '../../discovery/service-balancer.ts'
import type { CallContext } from '../attempt.ts'
import { currentScope } from '../../../core/block/call-scope.ts'
import { isFailure } from '../policy-call.ts'
import type { Policy } from '../policy.ts'
import { headersOfScope, isTimeUp } from '../scope-headers.ts'
import { answerError, FailedAnswer, failedAnswer } from './answer-errors.ts'
import { ClientThrottle } from './client-throttle.ts'
import { bodyOf, fieldsOf, isRepeatable, pathOf } from './request-form.ts'
import type { CallAnswer, CallInput, ServiceApi } from './service-api.ts'
import { isDescriptorShortage } from '../../../core/base/descriptor-shortage.ts'
import { busyStatuses } from '../../../core/retries/http-failure.ts'

export interface CallOptions {
  /** Additional request headers. */
  readonly headers?: Readonly<Record<string, string>> | Headers
  /** Aborts the call. */
  readonly signal?: AbortSignal
  /** With the `consistent-hash` balancing policy, calls with the same key go to the same instance. */
  readonly key?: string
  /**
   * Whether the call is idempotent, and so safe to retry. Default: true for `GET`, `HEAD`, `OPTIONS`, `PUT`
   * and `DELETE`, or with an `idempotency-key` header.
   */
  readonly repeatable?: boolean
}

export interface ServiceRequest extends CallOptions {
  /** The HTTP method. Default: `'GET'`. */
  readonly method?: string
  /** Path and query: `/orders?customer=42`. */
  readonly path: string
  /** The request body. Strings, bytes and forms are sent unchanged, and other values as JSON. */
  readonly body?: unknown
}

/** The context passed to each attempt of {@link ServiceClient.run}. */
export interface InstanceContext extends CallContext {
  /** The `host:port` of the chosen instance. */
  readonly address: string
  /** Headers to forward, which carry the deadline, the remaining retries and the trace context. */
  readonly headers: Readonly<Record<string, string>>
}

export interface ServiceClientParts {
  readonly world: Pick<World, 'clock'>
  readonly http: HttpClient
  readonly policy: Policy
  readonly balancer: () => Promise<ServiceBalancer>
}

const callOptions = ['body', 'headers', 'signal', 'key', 'repeatable']
const runOptions = ['signal', 'once', 'key', 'route']
const operationOptions = ['params', 'query', ...callOptions]
const requestOptions = ['method', 'path', ...callOptions]

/** Calls one service: each attempt goes to an instance that discovery knows, under the service's policy. */
export class ServiceClient<Api extends object = ServiceApi> {
  readonly service: string
  readonly #parts: ServiceClientParts
  readonly #throttle = new ClientThrottle()

  constructor(service: string, parts: ServiceClientParts) {
    this.service = service
    this.#parts = parts
  }

  /**
   * Calls an operation such as `'GET /orders/{id}'`, and resolves with its answer, parsed if it is JSON. Rejects with the error that the service sent, or with the nearest code
   * for its status (`details.status`).
   */
  async call<Operation extends keyof Api & string>(
    operation: Operation,
    ...[input]: Record<string, never> extends CallInput<Api, Operation>
      ? [input?: CallInput<Api, Operation> & CallOptions]
      : [input: CallInput<Api, Operation> & CallOptions]
  ): Promise<CallAnswer<Api, Operation>> {
    assertKnownOptions(input ?? {}, operationOptions)
    const { params, query, ...rest } = (input ?? {}) as {
      readonly params?: Readonly<Record<string, string | number>>
      readonly query?: object
      readonly body?: unknown
    }
    const [method = '', template = ''] = operation.split(' ', 2)
    const request = { ...rest, method, path: pathOf(template, params, query) }
    const read = async (answer: HttpAnswer) => ({ answer, text: await answer.text() })
    const { answer, text } = await this.#send(request, read, template)
    const { status, headers } = answer
    if (status < 200 || status > 299) throw answerError(this.service, status, headers, text)
    const isJson = /[/+]json\b/.test(String(headers['content-type']))
    return (isJson && text !== '' ? this.#parseJson(text) : text) as CallAnswer<Api, Operation>
  }

  /**
   * Sends a request and returns the response, whatever its status. Rejects if no instance responds. The
   * policy applies until the response headers arrive.
   */
  send(request: ServiceRequest): Promise<HttpAnswer> {
    return this.#send(request, (answer) => Promise.resolve(answer))
  }

  /** A drop-in `fetch` for libraries that accept one. It ignores the URL's host and calls this service. */
  readonly fetch = async (input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const request = new Request(input instanceof Request ? input : new URL(input, 'http://service'), init)
    const { pathname, search } = new URL(request.url)
    // Libraries count on `fetch` to decompress the answer, which this one does not do.
    request.headers.delete('accept-encoding')
    const bytes = new Uint8Array(await request.arrayBuffer())
    const { status, headers, body } = await this.send({
      method: request.method,
      path: pathname + search,
      headers: Object.fromEntries(request.headers),
      body: bytes.length === 0 ? undefined : bytes,
      signal: request.signal,
    })
    const fields = Object.entries(headers).flatMap(([name, value]) =>
      [value ?? []].flat().map((each): [string, string] => [name, each]),
    )
    const hasNoBody = status === 204 || status === 205 || status === 304 || request.method === 'HEAD'
    return new Response(hasNoBody ? null : body, { status, headers: fields })
  }

  /**
   * Runs a non-HTTP call against an instance, and retries on another under the service's policy. With `once`,
   * retries only errors with `outcome: 'none'`. `route` names the operation: its
   * failures alone do not eject an instance that serves other routes.
   */
  async run<T>(
    work: (at: InstanceContext) => Promise<T> | T,
    options: Pick<CallOptions, 'signal' | 'key'> & { readonly once?: boolean; readonly route?: string } = {},
  ): Promise<T> {
    const { once = false, key, route } = options
    assertKnownOptions(options, runOptions)
    const { clock } = this.#parts.world
    // A key picks one instance, whose load says nothing about the others.
    const throttle = key === undefined ? this.#throttle : undefined
    const tried = new Set<string>()
    const attemptAtInstance = async (context: CallContext): Promise<T> => {
      const throttled = throttle?.refusal(clock.monotonicMs())
      if (throttled !== undefined) throw throttled
      const balancer = await this.#parts.balancer()
      const picked = balancer.pick(key, tried, route)
      const { id, address } = picked.instance
      const { attempt, leftMs, signal } = context
      try {
        const result = await work({ address, headers: this.#scopeHeaders(leftMs), attempt, leftMs, signal })
        picked.done()
        throttle?.answered()
        return result
      } catch (error) {
        if (isShed(error)) throttle?.shed(error as AlthingError, clock.monotonicMs())
        const callerLeftMs = (currentScope()?.deadlineMs ?? Infinity) - clock.monotonicMs()
        if (!isTimeUp(callerLeftMs) && isFaultOfInstance(error, context.signal)) {
          tried.add(id)
          picked.failed(errorText(error), { isRefused: isRefused(error), isShed: isShed(error) })
        } else picked.done()
        throw error
      }
    }
    return await withAnySignal([options.signal, currentScope()?.signal], (signal) =>
      this.#parts.policy.run(attemptAtInstance, { once, signal }),
    )
  }

  /** Sends an HTTP request under the policy, and passes the response to `read`. A busy status is retried first. */
  async #send<T>(
    request: ServiceRequest,
    read: (answer: HttpAnswer) => Promise<T>,
    template?: string,
  ): Promise<T> {
    assertKnownOptions(request, requestOptions)
    const { path: target, signal, key } = request
    if (!target.startsWith('/')) throw invalidArgument('path', target, 'a path that starts with /')
    const method = (request.method ?? 'GET').toUpperCase()
    const body = await bodyOf(request.body)
    const ownHeaders = { ...body?.headers, ...fieldsOf(request.headers) }
    const { repeatable = isRepeatable(method, ownHeaders) } = request
    const attempt = async ({ address, ...at }: InstanceContext): Promise<T> => {
      const headers = { ...at.headers, ...ownHeaders }
      // The body may be read after the policy's attempt has ended, so the caller's signals must apply too.
      const signals = [at.signal, signal, currentScope()?.signal]
      const sent = { method, target, headers, body: body?.bytes, signals }
      try {
        const answer = await this.#parts.http.send(address, sent)
        if (busyStatuses.includes(answer.status)) throw await failedAnswer(this.service, answer)
        return await read(answer)
      } catch (error) {
        throw isAlthingError(error) ? error : this.#abortedResponseError(error)
      }
    }
    try {
      return await this.run(attempt, { once: !repeatable, signal, key, route: routeOf(template ?? target) })
    } catch (error) {
      if (error instanceof FailedAnswer) return await read(error.answer)
      throw error
    }
  }

  #scopeHeaders(leftMs: number): Readonly<Record<string, string>> {
    const nowMs = this.#parts.world.clock.monotonicMs()
    const { retriesLeft = Number.POSITIVE_INFINITY, trace } = currentScope() ?? {}
    // An instrumentation such as OpenTelemetry's adds the trace header itself, and a doubled header is invalid.
    const sentTrace = instrumented.hasSubscribers ? undefined : trace
    return headersOfScope({ deadlineMs: nowMs + leftMs, retriesLeft, trace: sentTrace }, nowMs)
  }

  #parseJson(text: string): unknown {
    try {
      return parseSharedJson(text)
    } catch (cause) {
      const message = `${this.service} sent a response with a JSON content type but invalid JSON: ${errorText(cause)}`
      throw new AlthingError('corrupt', message, { cause, outcome: 'unknown' })
    }
  }

  #abortedResponseError(cause: unknown): AlthingError {
    const message = `${this.service} aborted its response midway: ${errorText(cause)}`
    return new AlthingError('unavailable', message, { cause, outcome: 'unknown' })
  }
}

/** HTTP instrumentations subscribe to this diagnostics channel. */
const instrumented = channel('undici:request:create')

/** Whether the error counts against the instance. It does not if the caller aborted or a hedged attempt won. */
function isFaultOfInstance(error: unknown, { aborted, reason }: AbortSignal): boolean {
  return aborted ? isAlthingError(reason, 'timeout') : isFailure(error) && !isDescriptorShortage(error)
}

/** Whether the instance could not be reached at all. */
function isRefused(error: unknown): boolean {
  return isAlthingError(error, 'unavailable') && error.outcome === 'none' && !(error instanceof FailedAnswer)
}
