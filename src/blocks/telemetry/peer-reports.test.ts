import * as api from '@opentelemetry/api'
import { TracerProvider } from '@opentelemetry/sdk-trace'
import { describe, expect, onTestFinished, test } from 'vitest'
import { traceHeaders } from '../../core/contracts/trace-context.ts'
import { annotate, currentTrace, traceOperation } from '../../core/contracts/tracing.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { explain } from './analysis/bottleneck.ts'
import { CollectedLogger } from './logs/collected-logger.ts'
import type { LogLine } from './logs/log-line.ts'
import { writtenLine } from './logs/written-line.ts'
import { decodeSpans } from './otlp/otlp-codec.ts'
import { toOtlpLogs } from './otlp/otlp-logs.ts'
import { logs, traces } from './otlp/otlp-messages.ts'
import { toOtlpSpans } from './otlp/otlp-spans.ts'
import { OpenTelemetryBridge } from './tracing/open-telemetry.ts'
import type { Span } from './tracing/span.ts'
import { trace } from './tracing/trace.ts'
import { Tracer } from './tracing/tracer.ts'

const origin = { service: 'shop', instance: 'a' }
const nothing = (): void => {}

/** Keeps every span until the test ends. */
function keptSpans(wallMs = () => 1_000): readonly Span[] {
  const kept: Span[] = []
  const timers = { immediate: nothing, after: () => ({ cancel: nothing }) }
  const world = { clock: { monotonicMs: () => 0, wallMs }, timers, random: new SeededRandom(1) }
  const tracer = new Tracer({
    world,
    ...origin,
    share: 1,
    keep: (spans) => void kept.push(...spans),
    chosen: nothing,
  })
  tracer.start()
  onTestFinished(() => tracer.stop())
  return kept
}

// opentelemetry-js#852
test('spans have the right time after the machine slept or its clock was set', () => {
  let wallMs = 1_000
  const kept = keptSpans(() => wallMs)
  for (wallMs of [1_001, 9_000_000, 5_000]) trace('order', nothing)
  // The first differs by the rounding of the wall clock only.
  expect(kept.map(({ startMs }) => startMs)).toEqual([1_000, 9_000_000, 5_000])
})

// hypertrace-ingester#315
test('a trace with too many spans keeps the parents of those that it has', () => {
  const kept = keptSpans()
  trace('import', () =>
    trace('file', () => {
      for (let row = 0; row < 1_100; row++) trace('row', nothing)
    }),
  )
  expect(kept.slice(1_000).map(({ name }) => name)).toEqual(['file', 'import'])
})

// opentelemetry-python#3677
describe('one odd value does not spoil its batch', () => {
  test('of spans', () => {
    const kept = keptSpans()
    const odd = { user: undefined, coupon: null, id: 2n ** 70n, tags: ['a'], cart: { items: 2 } }
    trace('order', () => annotate(odd as never))
    const [span] = decodeSpans(traces.encode(toOtlpSpans(kept)), 'protobuf').taken
    expect(span?.attributes).toEqual({ id: '1180591620717411303424', tags: '["a"]', cart: '{"items":2}' })
  })

  test.each([{ time: -1 }, { time: 1.7e18 }, { trace_id: '1234', span_id: '56' }])(
    'of log lines: %j',
    (odd) => {
      const line = writtenLine(JSON.stringify({ msg: 'paid', ...odd }), origin, 1)
      const [sent] = logs.decode(logs.encode(toOtlpLogs([line]))).resourceLogs
      expect(sent?.scopeLogs[0]?.logRecords).toMatchObject([
        { timeUnixNano: '1000000', traceId: '', spanId: '' },
      ])
    },
  )
})

// jaeger#4072
test.each([
  ['althing.queues.add', 'shop (a)'],
  ['althing.bus.request', 'mailer (a)'],
])('a later consumer is blamed only if its sender waits for it: %s', (name, by) => {
  const both = { ...origin, traceId: 't', attributes: {}, links: [] }
  const consumer = { ...both, service: 'mailer', name: 'process mails', kind: 'consumer' } as const
  const found = explain([
    { ...both, spanId: '1', name, kind: 'producer', startMs: 0, durationMs: 100 },
    { ...consumer, spanId: '2', parentId: '1', startMs: 5_000, durationMs: 90 },
  ])
  expect(found?.waits[0]?.by).toBe(by)
})

// spring-cloud-sleuth#2001
test("tracestate and baggage travel on with the program's own SDK too", () => {
  api.trace.setGlobalTracerProvider(new TracerProvider())
  const bridge = new OpenTelemetryBridge(api, { monotonicMs: () => 0, wallMs: () => 0 })
  bridge.start()
  const remote = {
    traceId: 'a'.repeat(32),
    spanId: 'b'.repeat(16),
    flags: 1,
    state: 'v=1',
    baggage: 'user=7',
  }
  const sent = traceOperation({ name: 'GET', kind: 'server', remote }, () =>
    trace('pay', () => traceHeaders(currentTrace())),
  )
  bridge.stop()
  api.trace.disable()
  expect(sent).toMatchObject({ tracestate: 'v=1', baggage: 'user=7' })
})

function logged(fields: Readonly<Record<string, unknown>>): LogLine['fields'] | undefined {
  const lines: LogLine[] = []
  const world = { clock: { monotonicMs: () => 0, wallMs: () => 0 }, logger: { log: nothing } }
  new CollectedLogger(world, origin, (line) => void lines.push(line)).log('error', 'not paid', fields)
  return lines[0]?.fields
}

// nest-winston#450
test('a field that JSON cannot hold is readable, and never makes logging throw', () => {
  const circle = Object.assign(Object.create(null), { id: 7 })
  circle.self = circle
  expect(
    logged({ order: { id: 7n }, tags: new Set(['new']), stock: new Map([['lamp', 2]]), circle }),
  ).toEqual({
    order: '{"id":"7"}',
    tags: '["new"]',
    stock: '[["lamp",2]]',
    circle: expect.stringContaining('id: 7'),
  })
})

// winston#2446 and #1007
test('an error keeps its message and its causes, in a log line and in a span', () => {
  const error = new Error('fetch failed', { cause: new Error('no such host') })
  const text = 'fetch failed: no such host'
  expect(logged({ error, last: { error } })).toEqual({ error: text, last: JSON.stringify({ error: text }) })
  const kept = keptSpans()
  expect(() =>
    trace('pay', () => {
      throw error
    }),
  ).toThrow(error)
  expect(kept).toMatchObject([{ error: text }])
})

// winston-syslog#33
test.each(['emerg', 'alert', 'crit', 'err', 'CRITICAL'])('a line of the level %s is an error', (level) => {
  expect(writtenLine(JSON.stringify({ level }), origin, 1).level).toBe('error')
})

// pino-opentelemetry-transport#171
test.each(['2027-01-15T08:00:00.000Z', 1_800_000_000_000, 1_800_000_000])(
  'each of the time formats of pino is understood: %s',
  (time) => expect(writtenLine(JSON.stringify({ time }), origin, 1).atMs).toBe(1_800_000_000_000),
)
