import { SlotTable } from '../../../core/base/slot-table.ts'
import type { ExchangeEnd } from '../../../core/contracts/http.ts'
import type { MoveCause, RouteReason } from '../balancing/gateway-policy.ts'

/** The route that one request took, and why. */
export interface RouteRecord {
  /** As in `x-request-id`, which the instance and the client got too. */
  readonly requestId: string
  readonly atMs: number
  readonly method: string
  /** As the client named it. */
  readonly host: string
  /** Without the query, at most 128 characters. */
  readonly path: string
  /** The client, as it was counted: `user:42`. `''`: no service was chosen, so nobody asked. */
  readonly client: string
  /** The rule that sent it to its service. Both are absent where none fitted. */
  readonly rule?: string
  readonly service?: string
  readonly attempts: readonly RouteAttempt[]
  /** Why the gateway answered itself. */
  readonly refusal?: string
  /** Of the reply passed on or of the refusal; 0 when the client left before. */
  readonly status: number
  readonly end: ExchangeEnd
  /** From the request's head to the end of the reply or tunnel. */
  readonly durationMs: number
}

/** A request by its id. One that is still under way has no `end`, and lasts until now. */
export type RequestExplanation = Omit<RouteRecord, 'end'> & { readonly end?: ExchangeEnd }

export interface RouteAttempt {
  readonly instanceId: string
  /** `retry`: after a failure. `hedge`: because the attempt before took long. */
  readonly reason: RouteReason | 'retry' | 'hedge'
  readonly movedFrom?: { readonly instanceId: string; readonly cause: MoveCause }
  /** From the request's head to the beginning of the attempt. */
  readonly startedMs: number
  /** Until the reply's head, or the failure. */
  readonly durationMs?: number
  readonly failure?: string
}

/** Requests as they are remembered: those under way, and the last that ended. */
export class RecentRoutes {
  readonly #max: number
  readonly #records: RouteRecord[] = []
  readonly #open = new SlotTable<{ explain(): RequestExplanation }>()
  #next = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Returns the number by which the request is to be {@link end}ed. `explain` must return a new object each time. */
  begin(request: { explain(): RequestExplanation }): number {
    return this.#max === 0 ? 0 : this.#open.add(request)
  }

  end(number: number, end: ExchangeEnd): void {
    const request = this.#open.take(number)
    if (request === undefined) return
    this.#records[this.#next] = Object.assign(request.explain(), { end })
    this.#next = (this.#next + 1) % this.#max
  }

  /** Newest first. */
  list(): RouteRecord[] {
    return [...this.#records.slice(this.#next), ...this.#records.slice(0, this.#next)].reverse()
  }

  /** The newest of this id: a proxy may send one request twice. */
  find(requestId: string): RequestExplanation | undefined {
    const open = this.#open.values().map((request) => request.explain())
    return [...open.reverse(), ...this.list()].find((record) => record.requestId === requestId)
  }
}

/** Of the target of a request. */
export function recordedPath(target: string): string {
  const query = target.indexOf('?')
  return target.slice(0, Math.min(128, query < 0 ? target.length : query))
}
