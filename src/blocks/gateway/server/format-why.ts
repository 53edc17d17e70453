import { formatDurationMs } from '../../../core/base/duration.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import type { Sent } from '../../../core/block/operation.ts'
import type { NextRoute, WhyAnswer } from './gateway-operations.ts'

const reasons: Readonly<Record<string, string>> = {
  owner: "it hosts the request's actor",
  session: "the client's session is there",
  cookie: "the client's cookie names it",
  shared: 'another gateway has the session there',
  balanced: 'chosen by the balancer',
  moved: "the client's session had to move",
  retry: 'tried again',
  hedge: 'hedged request, because the first attempt was slow',
  panic: 'all instances are ejected or unhealthy, so one of them serves',
}

const causes: Readonly<Record<string, string>> = {
  gone: 'is gone',
  ejected: 'is ejected',
  draining: 'drains',
  unhealthy: 'is unhealthy',
  full: 'is full',
  failed: 'failed',
  'no-rule': 'no rule matches',
  'no-instances': 'the service has no instances',
  'all-draining-or-unhealthy': 'all instances drain or are unhealthy',
  'all-full': 'all instances are full',
}

type Attempt = WhyAnswer['attempts'][number]

/** Formats the route that one request took, for `althing gateway why`. */
export function formatWhy(answer: Sent<WhyAnswer>): string {
  const { method, host, path, client, atMs, rule, service, attempts, refusal, status, end, durationMs } =
    answer
  const state = end === undefined ? 'still in flight' : end
  return textLines([
    `${method} ${host}${path}`,
    `  came     ${formatTime(atMs)}${client === '' ? '' : ` from ${client}`}`,
    ...(service === undefined ? [] : [`  rule     ${rule}, for the service ${service}`]),
    ...attempts.map((attempt, i) => `  ${i === 0 ? 'sent to ' : 'then to '} ${attemptText(attempt)}`),
    ...(refusal === undefined ? [] : [`  refused  ${refusal}`]),
    `  status   ${status === 0 ? 'none' : status}, ${state} after ${formatDurationMs(durationMs)}`,
  ])
}

/** Formats what each gateway would do with a client's next request. */
export function formatNextRoutes(routes: Sent<readonly NextRoute[]>): string {
  return textLines(
    routes.flatMap(({ gateway, identity, rule, service, route }) => [
      `${identity.key} at gateway ${gateway}`,
      ...(service === undefined ? [] : [`  rule     ${rule}, for the service ${service}`]),
      route.instance === undefined
        ? `  refused  ${causes[route.cause ?? ''] ?? route.cause}`
        : `  goes to  ${route.instance.id} at ${route.instance.address}: ${reasonText(route)}`,
    ]),
  )
}

function attemptText(attempt: Sent<Attempt>): string {
  const { instanceId, durationMs, failure } = attempt
  const outcome = failure === undefined ? 'answered' : `failed (${failure})`
  const time = durationMs === undefined ? 'no answer yet' : `${outcome} after ${formatDurationMs(durationMs)}`
  return `${instanceId}: ${reasonText(attempt)}; ${time}`
}

function reasonText({ reason = '', movedFrom }: Partial<Sent<Attempt>>): string {
  const cause = movedFrom && (causes[movedFrom.cause] ?? movedFrom.cause)
  const from = movedFrom === undefined ? '' : `, as ${movedFrom.instanceId} ${cause}`
  return `${reasons[reason] ?? reason}${from}`
}
