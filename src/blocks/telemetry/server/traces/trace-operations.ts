import { z } from 'zod'
import { grouped } from '../../../../core/base/grouped.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import { type Describes, type Desk, operationsOn } from '../../../../core/block/operation.ts'
import { whole } from '../../../../core/block/operation-fields.ts'
import { explain, type Explanation, type Wait } from '../../analysis/bottleneck.ts'
import { criticalPath, mainRoot } from '../../analysis/critical-path.ts'
import { type RouteReport, routeReports, type ServiceLink, serviceMap } from '../../analysis/routes.ts'
import type { Span } from '../../tracing/span.ts'
import { asker } from '../asker.ts'
import { formatLatency, formatServiceMap, formatTrace, formatTraces } from './format-traces.ts'
import { spanForm, traceQuestion, traceSummary } from './span-form.ts'
import type { TraceQuestion } from './trace-store.ts'
import type { TraceSummary } from './trace-summary.ts'

export const about = 'inspect request traces, and find out why requests were slow'
export const tag = 'traces'

const wait = z.object({
  kind: z.enum(['lock', 'queue', 'loop', 'disk', 'leader', 'retry', 'query', 'network', 'work']),
  ms: z.number(),
  subject: z.string().describe('the resource or operation that was waited for'),
  by: z.string().describe('who caused the wait, if known'),
  spanId: z.string(),
}) satisfies Describes<Wait>

const explanation = z
  .object({
    traceId: z.string(),
    totalMs: z.number(),
    waits: z.array(wait).describe('what the request waited for, longest wait first'),
    sentence: z.string().describe('a sentence that names the bottleneck'),
  })
  .meta({ id: 'Explanation' }) satisfies Describes<Explanation>

const stretch = z.object({ spanId: z.string(), startMs: z.number(), endMs: z.number() })

const trace = z
  .object({
    traceId: z.string(),
    explanation: explanation.optional(),
    path: z.array(stretch).describe('the critical path: the spans that the request waited for, in order'),
    spans: z.array(spanForm),
  })
  .meta({ id: 'Trace' })

const routeReport = z
  .object({
    service: z.string(),
    route: z.string(),
    requests: whole,
    failed: whole,
    p50Ms: z.number(),
    p99Ms: z.number(),
    waits: z.array(wait).describe('what the slowest 10 % of requests waited for, longest wait first'),
    slowest: z.array(z.object({ traceId: z.string(), totalMs: z.number(), sentence: z.string() })),
  })
  .meta({ id: 'RouteReport' }) satisfies Describes<RouteReport>

const serviceLink = z
  .object({ from: z.string(), to: z.string(), calls: whole, failed: whole, p50Ms: z.number() })
  .meta({ id: 'ServiceLink' }) satisfies Describes<ServiceLink>

const { service, sinceMs, untilMs, limit } = traceQuestion
/** Reports are made of the newest so many. */
const reported = { service, sinceMs, untilMs, limit: limit.default(500) }

/** Asks the nodes, which keep traces in their memory. */
class Traces {
  readonly #ask: NonNullable<Desk['ask']>

  constructor(ask: Desk['ask']) {
    this.#ask = asker(ask)
  }

  async find(question: TraceQuestion): Promise<readonly TraceSummary[]> {
    return (await this.#ask('telemetry.find', { question })) as readonly TraceSummary[]
  }

  async get(traceId: string): Promise<readonly Span[]> {
    const spans = (await this.#ask('telemetry.get', { traceId })) as readonly Span[]
    if (spans.length > 0) return spans
    throw refusal('not-found', `no node has a trace ${traceId}: it was not sampled, or has expired`)
  }

  async spansOf(question: TraceQuestion): Promise<readonly (readonly Span[])[]> {
    const traces = (await this.#ask('telemetry.spans', { question })) as readonly Span[]
    return [...grouped(traces, ({ traceId }) => traceId).values()]
  }
}

function pathOf(spans: readonly Span[]): readonly z.output<typeof stretch>[] {
  const root = mainRoot(spans)
  if (root === undefined) return []
  return criticalPath(root).map(({ node, startMs, endMs }) => ({ spanId: node.span.spanId, startMs, endMs }))
}

const { read } = operationsOn(({ ask }) => new Traces(ask))

export const operations = {
  list: read({
    summary: 'list the traces that match, the newest first',
    description: 'Nodes keep failed traces, the slowest traces, and a sample of the rest.',
    input: traceQuestion,
    answer: z.array(traceSummary),
    access: 'overview',
    run: (traces, question) => traces.find(question),
    show: formatTraces,
  }),
  get: read({
    summary: 'show the path of one request, and what it waited for',
    http: 'GET /traces/{trace}',
    input: {
      trace: z
        .string()
        .regex(/^[0-9a-f]{32}$/, 'must be 32 hexadecimal digits')
        .describe('id of the trace'),
    },
    answer: trace,
    access: 'overview',
    run: async (traces, { trace: traceId }) => {
      const spans = await traces.get(traceId)
      const found = explain(spans)
      return { traceId, ...(found === undefined ? {} : { explanation: found }), path: pathOf(spans), spans }
    },
    show: formatTrace,
  }),
  latency: read({
    summary: 'show request latency by route, and what slow requests wait for',
    http: 'GET /latency',
    input: reported,
    answer: z.array(routeReport),
    access: 'overview',
    run: async (traces, question) => routeReports(await traces.spansOf(question)),
    show: formatLatency,
  }),
  serviceMap: read({
    summary: 'show which services call each other',
    http: 'GET /service-map',
    input: reported,
    answer: z.array(serviceLink),
    access: 'overview',
    run: async (traces, question) => serviceMap(await traces.spansOf(question)),
    show: formatServiceMap,
  }),
}
