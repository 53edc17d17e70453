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

/** A request as every framework has it. */
export interface WebRequest {
  readonly method: string
  /** Path and query, as the client sent them. */
  readonly target: string
  readonly headers: HttpHeaders
  /** Of the connection's other end. `''`: not known. */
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

/** One thing that the middleware does for a request before its handler. `request-guard.ts` has them all, in their order. */
export interface RequestStep<Native> {
  /** With a reply the request is answered: neither later steps nor the handler see it. */
  enter(visit: Visit<Native>): WebReply | undefined | Promise<WebReply | undefined>
}

/** One request on its way through the steps, and then the scope of all calls that its handler makes. */
export class Visit<Native> implements CallScope {
  readonly request: WebRequest
  /** The request as the framework has it, for functions of users. */
  readonly native: Native
  /** Added to the response, whoever gives it. */
  readonly headers: Record<string, string> = {}
  deadlineMs = Number.POSITIVE_INFINITY
  retriesLeft = Number.POSITIVE_INFINITY
  pass: Pass | undefined
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #over = new LazySignal()
  readonly #onEnd: (isAbandoned: boolean) => void
  #timer: Timer | undefined
  #operation: Operation | undefined
  #bounded: BoundedScope | undefined
  #hasEnded = false
  /** Absent where the request is not counted. */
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

  /** Its handler is next. One middleware in another does not trace it twice. */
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

  /** Runs the handler. `answer` is called when the time is up before {@link end}, with what the client gets. */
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

  /** For frameworks that lose the scope on the way to the handler. */
  within<T>(work: () => T): T {
    const operation = this.#operation
    const traced = operation === undefined ? work : () => operation.run(work)
    return this.#bounded === undefined ? withinScope(this, traced) : this.#bounded.run(traced)
  }

  /** The response is complete, or the client has left. Idempotent. */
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

/** A handler may have set these for an answer that never came. They would misdescribe the reply that is sent in its place. */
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

/** `unknown`: the handler has begun and may still succeed, so clients must not repeat the request blindly. */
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
