import { z } from 'zod'
import { type Describes, operationsOn } from '../../../../core/block/operation.ts'
import { namedObject, optional, whole } from '../../../../core/block/operation-fields.ts'
import { type Change, changeKinds } from '../../analysis/change.ts'
import { explain, type Explanation, type Wait, waitKinds } from '../../analysis/bottleneck.ts'
import { criticalPath, mainRoot } from '../../analysis/critical-path.ts'
import { type RouteReport, type ServiceLink, serviceMap } from '../../analysis/routes.ts'
import type { Span } from '../../tracing/span.ts'
import { formatLatency, formatServiceMap, formatTrace, formatTraces } from './format-traces.ts'
import { spanForm, traceQuestion, traceSummary } from './span-form.ts'
import { type Comparison, Traces } from './traces.ts'

export const about = 'inspect request traces, and find out why requests were slow'
export const tag = 'traces'

const wait = z.object({
  kind: z.enum(waitKinds),
  ms: z.number(),
  subject: z.string().describe('the resource or operation that was waited for'),
  by: z.string().describe('who caused the wait, if known'),
  spanId: z.string(),
}) satisfies Describes<Wait>

const explanation = namedObject('Explanation', {
  traceId: z.string(),
  totalMs: z.number(),
  waits: z.array(wait).describe('what the request waited for, longest wait first'),
  sentence: z.string().describe('a sentence that names the bottleneck'),
}) satisfies Describes<Explanation>

const stretch = z.object({ spanId: z.string(), startMs: z.number(), endMs: z.number() })

const trace = namedObject('Trace', {
  traceId: z.string(),
  explanation: explanation.optional(),
  path: z.array(stretch).describe('the critical path: the spans that the request waited for, in order'),
  spans: z.array(spanForm),
})

const routeReport = namedObject('RouteReport', {
  service: z.string(),
  route: z.string(),
  requests: whole,
  failed: whole,
  p50Ms: z.number(),
  p99Ms: z.number(),
  isSampled: z.boolean().describe('true if the figures describe only the kept traces, not all requests'),
  waits: z.array(wait).describe('what the slowest 10 % of requests waited for, longest wait first'),
  slowest: z.array(z.object({ traceId: z.string(), totalMs: z.number(), sentence: z.string() })),
}) satisfies Describes<RouteReport>

const measure = z.object({
  traces: whole.describe('kept traces that were compared'),
  affected: whole.describe('those of them that show the change'),
  ms: z.number().describe('median time per request; after the change, of the affected requests'),
  calls: z
    .number()
    .describe('median number of calls per request; after the change, of the affected requests'),
})

const change = wait
  .extend({
    ms: z.number().describe('time that the change added to the compared traces'),
    change: z.enum(changeKinds),
    service: z.string(),
    routes: z.array(z.string()).describe('the affected routes, most affected first'),
    where: optional.string('NAME=VALUE of the attribute or instance that sets the affected requests apart'),
    error: z.string().optional(),
    response: optional.string('size of the response, if it has become large'),
    before: measure,
    after: measure,
    traceId: z.string().describe('an affected trace'),
    sentence: z.string(),
  })
  .meta({ id: 'LatencyChange' }) satisfies Describes<Change>

const period = z.object({ sinceMs: z.number(), untilMs: z.number(), traces: whole })
const comparison = namedObject('LatencyComparison', {
  before: period,
  after: period,
  isCompared: z.boolean().describe('false if either period has too few traces'),
  changes: z.array(change),
}) satisfies Describes<Comparison>

const serviceLink = namedObject('ServiceLink', {
  from: z.string(),
  to: z.string(),
  calls: whole,
  failed: whole,
  p50Ms: z.number(),
}) satisfies Describes<ServiceLink>

const { service, sinceMs, untilMs, limit } = traceQuestion
const since = z
  .string()
  .max(32)
  .optional()
  .describe('only the most recent period of this length, such as 10m')
const compared = { service, since, sinceMs, untilMs }
/** The input of a report, which is built from the newest `limit` traces. */
const reported = { ...compared, limit: limit.default(500) }
const id = z
  .string()
  .max(512)
  .optional()
  .describe('only traces of the job, task, workflow or actor with this id')

function pathOf(spans: readonly Span[]): readonly z.output<typeof stretch>[] {
  const root = mainRoot(spans)
  if (root === undefined) return []
  return criticalPath(root).map(({ node, startMs, endMs }) => ({ spanId: node.span.spanId, startMs, endMs }))
}

const { read } = operationsOn((context) => new Traces(context))

export const operations = {
  list: read({
    summary: 'list the traces that match, the newest first',
    description: 'Nodes keep failed traces, the slowest traces, and a sample of the rest.',
    input: { ...traceQuestion, since, id },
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
    run: (traces, question) => traces.latency(question),
    show: formatLatency,
  }),
  changes: read({
    summary: 'list what became slower, more frequent or less reliable, the likeliest cause first',
    description:
      'Compares a window, by default the last five minutes, with the time before it. The list is empty if nothing changed, or if the header Althing-Compared is false.',
    http: 'GET /latency/changes',
    input: compared,
    answer: z.array(change),
    headers: ['Althing-Compared'],
    access: 'overview',
    run: async (traces, question, call) => {
      const { changes, isCompared } = await traces.compare(question)
      call.setHeader?.('Althing-Compared', String(isCompared))
      return changes
    },
  }),
  compare: read({
    summary: 'show what changed, with the two periods that were compared',
    http: 'GET /latency/comparison',
    input: compared,
    answer: comparison,
    access: 'overview',
    run: (traces, question) => traces.compare(question),
  }),
  serviceMap: read({
    summary: 'show which services call each other, according to the kept traces',
    http: 'GET /service-map',
    input: reported,
    answer: z.array(serviceLink),
    access: 'overview',
    run: async (traces, question) => serviceMap(await traces.spansOf(question)),
    show: formatServiceMap,
  }),
}
