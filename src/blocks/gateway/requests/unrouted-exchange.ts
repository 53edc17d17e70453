import type { AlthingError } from '../../../core/contracts/errors.ts'
import type { ProxyExchange, ProxyRequest } from '../../../core/contracts/http.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { refuseStep } from './gateway-exchange.ts'
import type { GatewayCounters } from '../gateway-metrics.ts'
import { fieldText } from '../header-fields.ts'
import { type RecentRoutes, recordedPath } from './recent-routes.ts'

interface UnroutedContext {
  readonly counters: GatewayCounters
  readonly recent: RecentRoutes
  readonly clock: Clock
}

export interface Refusal {
  readonly status: number
  readonly error: AlthingError
}

/** Refuses and records a request for which the gateway has no service. */
export function unroutedExchange(
  { counters, recent, clock }: UnroutedContext,
  { method, headers, target }: ProxyRequest,
  requestId: string,
  { status, error }: Refusal,
): ProxyExchange {
  const atMs = Math.round(clock.wallMs())
  const begunMs = clock.monotonicMs()
  const place = { method, host: fieldText(headers, 'host') ?? '', path: recordedPath(target) }
  const record = { requestId, atMs, ...place, client: '', attempts: [], refusal: error.message, status }
  const number = recent.begin({ explain: () => ({ ...record, durationMs: clock.monotonicMs() - begunMs }) })
  counters.count('requests')
  counters.count('unrouted')
  counters.countRefusal(error.code)
  return {
    next: () => refuseStep(status, error, requestId),
    failed: () => {},
    answered: () => {},
    ended: (end) => recent.end(number, end),
  }
}
