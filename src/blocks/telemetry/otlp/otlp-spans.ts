// Converts spans to and from OTLP, OpenTelemetry's protocol.
import type { OperationKind } from '../../../core/contracts/tracing.ts'
import type { Span, SpanLink } from '../tracing/span.ts'
import { bounded } from '../../../core/metrics/plain-fields.ts'
import { fromOtlpAttributes, fromOtlpValue, toOtlpAttributes } from './otlp-attributes.ts'
import type { ReceivedSpan, ReceivedTraces, SentSpan, SentTraces } from './otlp-messages.ts'
import { byResource, fromNanos, type Origin, originOf, ownScope, toNanos } from './otlp-resource.ts'

const kinds: readonly OperationKind[] = ['internal', 'server', 'client', 'producer', 'consumer']
const errorStatus = 2
const maxLinks = 128

/** The received items that were valid, and the number of those that were not. */
export interface Received<T> {
  readonly taken: readonly T[]
  readonly rejected: number
}

export function toOtlpSpans(spans: readonly Span[]): SentTraces {
  const resourceSpans = byResource(spans).map(({ resource, items }) => ({
    resource,
    scopeSpans: [{ scope: ownScope, spans: items.map(toOtlpSpan) }],
  }))
  return { resourceSpans }
}

function toOtlpSpan(span: Span): SentSpan {
  const { traceId, spanId, parentId, name, kind, startMs, durationMs, error, attributes, links } = span
  return {
    traceId,
    spanId,
    name,
    // OTLP's kinds start at 1, since 0 means unspecified.
    kind: kinds.indexOf(kind) + 1,
    startTimeUnixNano: toNanos(startMs),
    endTimeUnixNano: toNanos(startMs + durationMs),
    attributes: toOtlpAttributes(attributes),
    links,
    ...(parentId === undefined ? {} : { parentSpanId: parentId }),
    ...(error === undefined ? {} : { status: { code: errorStatus, message: error } }),
  }
}

/** Converts received spans, and rejects those without valid ids. */
export function fromOtlpSpans({ resourceSpans }: ReceivedTraces): Received<Span> {
  const taken: Span[] = []
  let rejected = 0
  for (const { resource, scopeSpans } of resourceSpans) {
    const origin = originOf(resource)
    const version = resource?.attributes.filter(({ key }) => key === 'service.version') ?? []
    for (const given of scopeSpans.flatMap((scope) => scope.spans)) {
      const span = version.length === 0 ? given : { ...given, attributes: [...version, ...given.attributes] }
      if (hasValidIds(span)) taken.push(fromOtlpSpan(span, origin))
      else rejected += 1
    }
  }
  return { taken, rejected }
}

function fromOtlpSpan(span: ReceivedSpan, origin: Origin): Span {
  const { traceId, spanId, parentSpanId, name, kind, links } = span
  const startMs = fromNanos(span.startTimeUnixNano)
  return {
    traceId,
    spanId,
    ...(isId(parentSpanId, 16) ? { parentId: parentSpanId } : {}),
    name: bounded(name),
    kind: kinds[kind - 1] ?? 'internal',
    ...origin,
    startMs,
    durationMs: Math.max(0, fromNanos(span.endTimeUnixNano) - startMs),
    ...(span.status?.code === errorStatus ? { error: errorOf(span) } : {}),
    attributes: fromOtlpAttributes(span.attributes),
    links: links.filter(hasValidIds).slice(0, maxLinks),
  }
}

/** A failed span's error text: its status message, or else that of the recorded exception. */
function errorOf({ status, events, attributes }: ReceivedSpan): string {
  const exception = events.findLast(({ name }) => name === 'exception')
  const candidates = [
    status?.message,
    valueOf(exception?.attributes, 'exception.message'),
    valueOf(exception?.attributes, 'exception.type'),
    valueOf(attributes, 'error.type'),
  ]
  return bounded(candidates.find((text) => text !== undefined && text !== '') ?? 'failed')
}

function valueOf(attributes: ReceivedSpan['attributes'] | undefined, key: string): string | undefined {
  const value = fromOtlpValue(attributes?.find((each) => each.key === key)?.value)
  return value === undefined ? undefined : String(value)
}

function hasValidIds({ traceId, spanId }: SpanLink): boolean {
  return isId(traceId, 32) && isId(spanId, 16)
}

/** Whether a text is a valid id of a trace (32 digits) or a span (16): hexadecimal, and not all zeros. */
export function isId(text: string, digits: 16 | 32): boolean {
  return text.length === digits && /^[0-9a-f]*[1-9a-f][0-9a-f]*$/.test(text)
}
