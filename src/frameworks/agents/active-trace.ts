// Reaches the application's OpenTelemetry through the globals of `@opentelemetry/api`, which is no dependency.
interface Context {
  getValue(key: symbol): { spanContext(): SpanContext } | undefined
  setValue(key: symbol, value: unknown): Context
}

interface SpanContext {
  readonly traceId: string
  readonly spanId: string
  readonly traceFlags: number
}

interface Api {
  readonly context?: { active(): Context; with<T>(context: Context, work: () => T): T }
}

const spanKey = Symbol.for('OpenTelemetry Context Key SPAN')

const contexts = (): Api['context'] =>
  (Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1')) as Api | undefined)?.context

/** The active span, as a W3C `traceparent`. */
export function activeTrace(): string | undefined {
  const span = contexts()?.active().getValue(spanKey)?.spanContext()
  return span && `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`
}

/** Spans that `work` starts join this trace. */
export function inTrace<T>(traceparent: string | undefined, work: () => T): T {
  const manager = contexts()
  const [, traceId, spanId, flags] = traceparent?.split('-') ?? []
  if (manager === undefined || traceId === undefined || activeTrace()?.includes(traceId)) return work()
  const spanContext = () => ({ traceId, spanId, traceFlags: Number(flags), isRemote: true })
  return manager.with(manager.active().setValue(spanKey, { spanContext }), work)
}
