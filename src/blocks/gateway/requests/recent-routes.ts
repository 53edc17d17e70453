import { maskedPath } from '../../../core/base/masking.ts'
import { SlotTable } from '../../../core/base/slot-table.ts'
import type { ExchangeEnd } from '../../../core/contracts/http.ts'
import type { MoveCause, RouteReason } from '../balancing/gateway-policy.ts'

/** The route that one request took, and why. */
export interface RouteRecord {
  /** The request's `x-request-id`, which both the instance and the client received. */
  readonly requestId: string
  readonly atMs: number
  readonly method: string
  /** The host name that the client requested. */
  readonly host: string
  /** The request path without the query, truncated to 128 characters. Segments that look random are masked. */
  readonly path: string
  /** The client's identity, such as `user:42`. Empty if no service was chosen. */
  readonly client: string
  /** The name of the matching rule. Absent, like `service`, if no rule matches. */
  readonly rule?: string
  readonly service?: string
  readonly attempts: readonly RouteAttempt[]
  /** Why the gateway rejected the request, if it did. */
  readonly refusal?: string
  /** The HTTP status sent to the client, or 0 if it disconnected first. */
  readonly status: number
  readonly end: ExchangeEnd
  /** Milliseconds from the request's arrival to the end of the response or WebSocket. */
  readonly durationMs: number
}

/** How one request was routed. While it is in flight, `end` is absent and `durationMs` is the time so far. */
export type RequestExplanation = Omit<RouteRecord, 'end'> & { readonly end?: ExchangeEnd }

export interface RouteAttempt {
  readonly instanceId: string
  /** Why this instance was tried. `retry` follows a failed attempt, and `hedge` a slow one. */
  readonly reason: RouteReason | 'retry' | 'hedge'
  readonly movedFrom?: { readonly instanceId: string; readonly cause: MoveCause }
  /** Milliseconds from the request's arrival to the start of this attempt. */
  readonly startedMs: number
  /** Milliseconds until the response headers arrived or the attempt failed. */
  readonly durationMs?: number
  readonly failure?: string
}

/** Remembers how requests were routed: those in flight, and a ring buffer of those that ended last. */
export class RecentRoutes {
  readonly #max: number
  readonly #records: RouteRecord[] = []
  readonly #open = new SlotTable<{ explain(): RequestExplanation }>()
  #next = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Returns the number to pass to {@link end}. `explain` must return a new object each time. */
  begin(request: { explain(): RequestExplanation }): number {
    return this.#max === 0 ? 0 : this.#open.add(request)
  }

  end(number: number, end: ExchangeEnd): void {
    const request = this.#open.take(number)
    if (request === undefined) return
    this.#records[this.#next] = Object.assign(request.explain(), { end })
    this.#next = (this.#next + 1) % this.#max
  }

  /** The ended requests, newest first. */
  list(): RouteRecord[] {
    return [...this.#records.slice(this.#next), ...this.#records.slice(0, this.#next)].reverse()
  }

  /** The newest request with this id, since a proxy may send one request twice. */
  find(requestId: string): RequestExplanation | undefined {
    const open = this.#open.values().map((request) => request.explain())
    return [...open.reverse(), ...this.list()].find((record) => record.requestId === requestId)
  }
}

/** A request's path as it is recorded: without the query, masked and truncated. */
export function recordedPath(target: string): string {
  const query = target.indexOf('?')
  return maskedPath(target.slice(0, Math.min(256, query < 0 ? target.length : query))).slice(0, 128)
}
