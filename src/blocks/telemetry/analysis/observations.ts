// Splits traces into observations, one for each request and cause, which changes.ts compares between time windows.
import { withoutIds } from '../../../core/base/without-ids.ts'
import type { Span } from '../tracing/span.ts'
import {
  type Cause,
  hasFailed,
  largeResponseOf,
  placeOf,
  restOf,
  waitAttributes,
  waitsOn,
} from './bottleneck.ts'
import { criticalPath, type SpanNode, spanTree } from './critical-path.ts'
import { routeOf } from './routes.ts'

/** All that one request or job spent on one cause. A span's own time, busy or not, is `unexplained` here. */
export interface Observation extends Cause {
  /** Identifies the cause across requests and instances. */
  readonly key: string
  /** The span at which the request entered its service. */
  readonly request: Span
  readonly route: string
  /** The called service, if the cause is a call to another service. */
  readonly callee: string | undefined
  /** The longest span with this cause. */
  span: Span
  ms: number
  /** The part of `ms` in which the process was busy. */
  busyMs: number
  /** The number of spans with this cause. It is 0 for a wait within a span, such as a backlog. */
  calls: number
  /** The failures that began here, and not in a child span. */
  readonly errors: string[]
}

/** Splits a trace by cause. Calls off the critical path count too, since they may be on it in the other window. */
export function observe(spans: readonly Span[]): Observation[] {
  const places = withRequests(spans)
  const byRequestAndCause = new Map<string, Observation>()
  const bySpanId = new Map<string, Observation>()
  const observationOf = (cause: Cause, span: Span, request: Span, callee?: string): Observation => {
    const isPattern = 'http.route' in span.attributes || 'db.query.text' in span.attributes
    const subject = isPattern ? cause.subject : withoutIds(cause.subject)
    const remote = cause.kind === 'query' || cause.kind === 'pool' ? cause.by : callee
    const key = [cause.kind, span.service, remote, subject].join('\n')
    const { kind, by } = cause
    const observation = byRequestAndCause.get(request.spanId + key) ?? {
      kind,
      by,
      subject,
      key,
      request,
      route: routeOf(request),
      callee,
      span,
      ms: 0,
      busyMs: 0,
      calls: 0,
      errors: [],
    }
    if (span.durationMs > observation.span.durationMs) observation.span = span
    byRequestAndCause.set(request.spanId + key, observation)
    return observation
  }
  for (const { node, request } of places) {
    const { span, children } = node
    const callee = children.find((child) => child.span.kind === 'server')?.span.service
    const own = observationOf(restOf(node), span, request, callee)
    own.calls += 1
    if (hasFailed(span) && !children.some(hasFailure))
      own.errors.push(span.error ?? `status ${span.attributes['http.response.status_code']}`)
    bySpanId.set(span.spanId, own)
    // A block that began before the span has a negative start. Without a traced caller, only this shows that the
    // request had to wait before its span could start.
    const [, blockedMs] = /-\d+\+(\d+)/.exec(String(span.attributes[waitAttributes.loop])) ?? []
    if (blockedMs !== undefined && span.parentId === undefined)
      observationOf({ kind: 'loop', subject: '', by: placeOf(span) }, span, request).ms += Number(blockedMs)
  }
  for (const wait of allWaits(places.map(({ node }) => node))) {
    const own = bySpanId.get(wait.spanId)
    if (own === undefined) continue
    // A blocked loop in a span's own time is probably its own code. During a small call, it is other code.
    const isBusy =
      own.kind === 'unexplained' && (wait.kind === 'work' || (wait.kind === 'loop' && wait.subject !== ''))
    const isParsing = wait.kind === 'loop' && largeResponseOf(own.span) !== undefined
    const cause = ['loop', 'disk', 'leader'].includes(wait.kind) ? { ...wait, subject: '' } : wait
    const observation =
      isBusy || isParsing || wait.kind === own.kind ? own : observationOf(cause, own.span, own.request)
    observation.ms += wait.ms
    if (isBusy) observation.busyMs += wait.ms
  }
  return [...byRequestAndCause.values()]
}

/** Pairs each span with the span at which its request entered the service. */
function withRequests(spans: readonly Span[]): { node: SpanNode; request: Span }[] {
  const places = spanTree(spans).map((node) => ({ node, request: node.span }))
  for (const { node, request } of places)
    for (const child of node.children) {
      const isEntry = child.span.kind === 'server' || child.span.kind === 'consumer'
      places.push({ node: child, request: isEntry ? child.span : request })
    }
  return places
}

/** A framework's span around a handler does not always fail with the call below it. */
function hasFailure({ span, children }: SpanNode): boolean {
  return hasFailed(span) || children.some((child) => hasFailed(child.span))
}

/** The waits on the critical paths of all spans. Each span counts only on the first path through it. */
function allWaits(parentsFirst: readonly SpanNode[]) {
  const seen = new Set<SpanNode>()
  return parentsFirst.flatMap((node) => {
    const path = seen.has(node) ? [] : criticalPath(node).filter((stretch) => !seen.has(stretch.node))
    for (const stretch of path) seen.add(stretch.node)
    return waitsOn(path)
  })
}

/** Attributes that follow from the operation or its outcome, and so explain neither. */
const technical =
  /^(althing\.(?!actor\.id|subject)|db\.|error\.|exception\.|http\.|messaging\.|net\.|network\.|rpc\.|server\.|url\.)/

/** What might set a request apart from others, as `NAME=VALUE`: its instance, attributes and route parameters. */
export function traitsOf({ span, request }: Observation): string[] {
  const attributes = Object.entries({ ...request.attributes, ...span.attributes }).filter(
    ([name]) => !technical.test(name),
  )
  const values = String(request.attributes['url.path'] ?? '').split('/')
  const parameters = String(request.attributes['http.route'])
    .split('/')
    .flatMap((name, i) => (/^[:{]/.test(name) ? [[name, values[i]]] : []))
  return [...attributes, ...parameters, ['instance', span.instance]].map((pair) => pair.join('='))
}
