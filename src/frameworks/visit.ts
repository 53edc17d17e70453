import type { Pass } from '../core/admission/request-gate.ts'
import { LazySignal } from '../core/base/lazy-signal.ts'
import { AlthingError, refusal } from '../core/contracts/errors.ts'
import type { HttpHeaders } from '../core/contracts/http.ts'
import { beginServed, endHttp } from '../core/contracts/http-tracing.ts'
import {
  abandonedAttribute,
  pollingAttribute,
  currentOperation,
  type Operation,
} from '../core/contracts/tracing.ts'
import type { Timer, World } from '../core/contracts/world.ts'
import { BoundedScope, type CallScope, currentScope, withinScope } from '../core/block/call-scope.ts'
import { type TraceContext, traceContextIn } from '../core/contracts/trace-context.ts'
import { countSince, workStart } from '../core/contracts/work-meter.ts'

/** A request, independent of the framework. */
export interface WebRequest {
  readonly method: string
  /** Path and query, as the client sent them. */
  readonly target: string
  readonly headers: HttpHeaders
  /** The address of the connection's other end, or `''` if unknown. */
  readonly remoteAddress: string
  /** The client's address according to the framework, which may trust a proxy. Only a forwarded request has it. */
  readonly frameworkIp?: string | undefined
}

export interface WebReply {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
}

export interface VisitEnd {
  readonly status?: number | undefined
  /** The pattern of the route that answered: `/orders/:id`. */
  readonly route?: string | undefined
  /** The client got the headers. Leaving a stream is no sign of overload. */
  readonly hasBegun?: boolean
}

/** One check that the middleware runs before a request's handler. `request-guard.ts` lists them in order. */
export interface RequestStep<Native> {
  /** Returning a reply answers the request, so neither later steps nor the handler see it. */
  enter(visit: Visit<Native>): WebReply | undefined | Promise<WebReply | undefined>
}

/** One request's state. It passes through the checks, and is then the scope of all calls that its handler makes. */
export class Visit<Native> implements CallScope {
  readonly request: WebRequest
  /** The framework's own request, which the user's functions get. */
  readonly native: Native
  /** Headers to add to the response, whether the middleware or the handler sends it. */
  readonly headers: Record<string, string> = {}
  deadlineMs = Number.POSITIVE_INFINITY
  retriesLeft = Number.POSITIVE_INFINITY
  /** The request's place in the load shedder, once it is admitted. */
  pass: Pass | undefined
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #over = new LazySignal()
  readonly #onEnd: (isAbandoned: boolean) => void
  #timer: Timer | undefined
  #operation: Operation | undefined
  #bounded: BoundedScope | undefined
  #hasEnded = false
  /** The start time, for metrics. Absent if the request is not counted. */
  #startMs = workStart()

  constructor(
    world: Pick<World, 'clock' | 'timers'>,
    request: WebRequest,
    native: Native,
    onEnd: (isAbandoned: boolean) => void,
  ) {
    this.#world = world
    this.request = request
    this.native = native
    this.#onEnd = onEnd
  }

  get trace(): TraceContext | undefined {
    return traceContextIn(this.request.headers)
  }

  get signal(): AbortSignal {
    return this.#over.signal
  }

  /** Starts the request's trace, just before its handler. A nested middleware does not trace or count it twice. */
  begin(keepsScope: boolean): void {
    if (!keepsScope) this.#bounded = new BoundedScope(this)
    if (isNested()) this.#startMs = undefined
    else this.#operation = beginServed(this.request, undefined, this.#startMs)
  }

  /** Counts a request that was refused before its route was known. */
  countRefusal(status: number): void {
    if (!isNested()) countSince(this.#startMs, 'request', `${this.request.method} (refused)`, status >= 500)
    this.#startMs = undefined
  }

  /** Runs the handler. If the deadline comes before {@link end}, `answer` gets the 504 for the client. */
  run<T>(handler: () => T, answer: (reply: WebReply) => void): T {
    if (this.deadlineMs !== Number.POSITIVE_INFINITY) {
      const leftMs = Math.max(0, this.deadlineMs - this.#world.clock.monotonicMs())
      this.#timer = this.#world.timers.after(leftMs, () => {
        // First the answer: a handler may write its own as soon as the signal fires.
        answer(this.refuse(504, tooLate('unknown')))
        this.#over.abort(tooLate())
      })
    }
    return this.within(handler)
  }

  /** Runs `work` in the request's scope. Adapters also call it where a framework has lost the async context. */
  within<T>(work: () => T): T {
    const operation = this.#operation
    const traced = operation === undefined ? work : () => operation.run(work)
    return this.#bounded === undefined ? withinScope(this, traced) : this.#bounded.run(traced)
  }

  /** Records that the response is complete, or that the client has left. Idempotent. */
  end(hasLeft: boolean, { status, route, hasBegun }: VisitEnd = {}): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    const isAbandoned = hasLeft && hasBegun !== true
    if (isAbandoned) this.#operation?.set({ [abandonedAttribute]: true })
    if (status === undefined) this.#operation?.end('succeeded')
    else endHttp(this.#operation, status, { route })
    if (this.#startMs !== undefined && this.#operation?.attributes[pollingAttribute] !== true) {
      const { method } = this.request
      const name = route === undefined ? method : `${method} ${route}`
      countSince(this.#startMs, 'request', name, isAbandoned || (status ?? 0) >= 500)
    }
    this.#timer?.cancel()
    this.#onEnd(isAbandoned)
    if (hasLeft) this.#over.abort(refusal('aborted', 'the client disconnected before the response was sent'))
    this.#bounded?.release()
  }

  refuse(status: number, error: AlthingError): WebReply {
    return errorReply(status, error, this.headers)
  }
}

function isNested(): boolean {
  return currentOperation()?.kind === 'server' || currentScope() instanceof Visit
}

/** Headers that describe a body. They are removed when a reply is sent in place of the handler's. */
export const bodyFields = [
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-location',
  'content-range',
  'etag',
  'last-modified',
  'transfer-encoding',
] as const

/** The outcome is `unknown` if the handler has begun and may still succeed. Clients must not retry that blindly. */
export function tooLate(outcome: 'none' | 'unknown' = 'none'): AlthingError {
  return new AlthingError('timeout', 'the request exceeded its deadline', { outcome })
}

export function textReply(
  status: number,
  text: string,
  type: 'text/plain' | 'application/json',
  headers: Readonly<Record<string, string>> = {},
): WebReply {
  const body = Buffer.from(text)
  const own = {
    'content-type': `${type}; charset=utf-8`,
    'content-length': String(body.length),
    'cache-control': 'no-store',
  }
  return { status, headers: { ...headers, ...own }, body }
}

export function errorReply(status: number, error: AlthingError, headers: WebReply['headers']): WebReply {
  return textReply(status, `${JSON.stringify({ error: error.toJSON() })}\n`, 'application/json', headers)
}
