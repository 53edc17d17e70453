import { grouped } from '../../../core/base/grouped.ts'
import type { Span } from '../tracing/span.ts'
import { type Explanation, explain, type Wait } from './bottleneck.ts'
import { spanTree } from './critical-path.ts'

/** How long the requests of one route took, and what the slow ones waited for. */
export interface RouteReport {
  readonly service: string
  readonly route: string
  readonly requests: number
  readonly failed: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** Of the slowest tenth, and of five at least, the longest waits over all of them first. */
  readonly waits: readonly Wait[]
  /** Those of the slowest tenth, the slowest first. */
  readonly slowest: readonly Pick<Explanation, 'traceId' | 'totalMs' | 'sentence'>[]
}

/** One service that calls another. */
export interface ServiceLink {
  readonly from: string
  readonly to: string
  readonly calls: number
  readonly failed: number
  readonly p50Ms: number
}

const waitsShown = 5
/** One request may have been slow for a reason of its own. */
const slowMin = 5
const slowestShown = 10

/** Reports by service and route, the busiest first. */
export function routeReports(traces: readonly (readonly Span[])[]): readonly RouteReport[] {
  const requests = traces.flatMap((spans) => {
    const root = spanTree(spans)[0]?.span
    return root === undefined ? [] : [{ root, spans }]
  })
  const groups = grouped(requests, ({ root }) => JSON.stringify([root.service, routeOf(root)]))
  return [...groups.values()].map(reportOf).sort((a, b) => b.requests - a.requests)
}

function reportOf(
  requests: readonly { readonly root: Span; readonly spans: readonly Span[] }[],
): RouteReport {
  const byTime = [...requests].sort((a, b) => b.root.durationMs - a.root.durationMs)
  const slow = byTime.slice(0, Math.max(slowMin, Math.ceil(byTime.length / 10)))
  const explanations = slow.flatMap(({ spans }) => explain(spans) ?? [])
  const { root } = byTime[0] as (typeof requests)[0]
  return {
    service: root.service,
    route: routeOf(root),
    requests: requests.length,
    failed: requests.filter((each) => each.root.error !== undefined).length,
    p50Ms: quantile(byTime, 0.5),
    p99Ms: quantile(byTime, 0.99),
    waits: longestOf(explanations).slice(0, waitsShown),
    slowest: explanations
      .slice(0, slowestShown)
      .map(({ traceId, totalMs, sentence }) => ({ traceId, totalMs, sentence })),
  }
}

/** Over all explanations; whoever waited longest stands for the rest. */
function longestOf(explanations: readonly Explanation[]): Wait[] {
  const sums = new Map<string, Wait>()
  for (const wait of explanations.flatMap(({ waits }) => waits)) {
    const key = JSON.stringify([wait.kind, placeOf(wait)])
    const sum = sums.get(key)
    sums.set(key, { ...(sum ?? wait), ms: (sum?.ms ?? 0) + wait.ms })
  }
  return [...sums.values()].sort((a, b) => b.ms - a.ms)
}

/** A write waits for the disks of several nodes, now for this one, now for that. */
function placeOf({ kind, subject, by }: Wait): string {
  if (kind === 'disk') return ''
  return kind === 'lock' ? subject : by
}

/** Who calls whom, the busiest first. */
export function serviceMap(traces: readonly (readonly Span[])[]): readonly ServiceLink[] {
  const links = new Map<string, { readonly from: string; readonly to: string; readonly calls: Span[] }>()
  for (const spans of traces) {
    const byId = new Map(spans.map((span) => [span.spanId, span]))
    for (const span of spans) {
      const above = span.parentId === undefined ? undefined : byId.get(span.parentId)
      if (above === undefined || above.service === span.service) continue
      const key = JSON.stringify([above.service, span.service])
      const link = links.get(key) ?? { from: above.service, to: span.service, calls: [] }
      link.calls.push(span)
      links.set(key, link)
    }
  }
  return [...links.values()]
    .map(({ from, to, calls }) => ({
      from,
      to,
      calls: calls.length,
      failed: calls.filter(({ error }) => error !== undefined).length,
      p50Ms: quantile(
        calls.map((root) => ({ root })).sort((a, b) => b.root.durationMs - a.root.durationMs),
        0.5,
      ),
    }))
    .sort((a, b) => b.calls - a.calls)
}

/** Of a list whose longest come first; nearest rank. */
function quantile(byTime: readonly { readonly root: Span }[], q: number): number {
  const rank = Math.max(1, Math.ceil(q * byTime.length))
  return byTime[byTime.length - rank]?.root.durationMs ?? 0
}

function routeOf({ name, attributes }: Span): string {
  const method = attributes['http.request.method']
  const route = attributes['http.route']
  return method === undefined || route === undefined ? name : `${String(method)} ${String(route)}`
}
