// Implements BullMQ's `telemetry` option, for providers such as `bullmq-otel`. The names of spans, attributes and
// instruments are BullMQ's.
import type { Any } from './any.ts'
import type { JobsOptions } from './job-options.ts'

type Attributes = Record<string, Any>

interface Span {
  /** Returns a copy of the context with the span set as active. */
  setSpanOnContext(context: Any): Any
  /** Sets attributes on the span. */
  setAttributes(attributes: Attributes): void
  /** Adds an event to the span. */
  addEvent(name: string, attributes?: Attributes): void
  /** Records an exception on the span. */
  recordException(exception: Any): void
  /** Ends the span. */
  end(): void
}

interface Recorder {
  /** Records a measurement. */
  record(value: number, attributes?: Attributes): void
}

export interface Telemetry {
  readonly tracer: { startSpan(name: string, options?: Any, context?: Any): Span }
  readonly contextManager: {
    /** Returns the active trace context. */
    active(): Any
    /** Runs `work` with the given context active. */
    with(context: Any, work: () => Any): Any
    /** Serializes a context so that it can be stored with a job. */
    getMetadata(context: Any): string
    /** Restores a context that `getMetadata` serialized. */
    fromMetadata(context: Any, metadata: string): Any
  }
  readonly meter?: {
    /** Creates a counter metric. */
    createCounter(name: string, options?: Any): { add(value: number, attributes?: Attributes): void }
    /** Creates a histogram metric. */
    createHistogram(name: string, options?: Any): Recorder
    /** Creates a gauge metric. */
    createGauge?(name: string, options?: Any): Recorder
  }
}

/** A span in progress. Attributes are named without their prefix `bullmq.`. */
export interface Trace {
  set(attributes: Attributes): void
  event(name: string, attributes: Attributes): void
  /** Returns the options for a job that continues this trace. */
  passOn(options: JobsOptions): JobsOptions
}

export interface Traced {
  readonly name: string
  readonly opts: { readonly telemetry?: Telemetry }
}

export interface SpanStart {
  readonly operation: string
  /** The span's subject. Default: the name of the queue. */
  readonly target?: string
  readonly metadata?: string | undefined
  readonly attributes?: Attributes
}

/** BullMQ's numbers for the kind of a span. */
const spanKinds = { internal: 0, producer: 3, consumer: 4 }

/** Runs `work`, within a span if the queue has a telemetry provider. */
export function traced<T>({ name, opts }: Traced, start: SpanStart, work: (trace?: Trace) => Promise<T>) {
  return opts.telemetry ? inSpan(opts.telemetry, name, start, work) : work()
}

async function inSpan<T>(
  { tracer, contextManager: contexts }: Telemetry,
  queue: string,
  { operation, target = queue, metadata, attributes }: SpanStart,
  work: (trace: Trace) => Promise<T>,
): Promise<T> {
  const otherKind = /^add|^retryJobs/.test(operation) ? 'producer' : 'internal'
  const kind = operation === 'process' ? 'consumer' : otherKind
  const origin: unknown = metadata ? contexts.fromMetadata(contexts.active(), metadata) : undefined
  const span = tracer.startSpan(`${operation} ${target}`.trim(), { kind: spanKinds[kind] }, origin)
  const context: unknown = span.setSpanOnContext(origin ?? contexts.active())
  const trace: Trace = {
    set: (more) => span.setAttributes(prefixed(more)),
    event: (name, more) => span.addEvent(name, prefixed(more)),
    passOn: (options) =>
      options.telemetry?.omitContext || options.telemetry?.metadata
        ? options
        : { ...options, telemetry: { metadata: contexts.getMetadata(context) } },
  }
  try {
    trace.set({ 'queue.name': queue, 'queue.operation': operation, ...attributes })
    return (await contexts.with(context, () => work(trace))) as T
  } catch (error) {
    span.recordException(error)
    throw error
  } finally {
    span.end()
  }
}

/** Records that an attempt has left its job in this state. */
export function meterAttempt({ name, opts }: Traced, job: string, state: string, tookMs: number): void {
  const meter = opts.telemetry?.meter
  if (meter === undefined) return
  const attributes = prefixed({ 'queue.name': name, 'job.name': job, 'job.state': state })
  meter.createCounter(`bullmq.jobs.${state.replace('-', '_')}`, { unit: '1' }).add(1, attributes)
  meter.createHistogram('bullmq.job.duration', { unit: 'ms' }).record(tookMs, attributes)
}

export function meterCounts({ name, opts }: Traced, counts: Readonly<Record<string, number>>): void {
  const gauge = opts.telemetry?.meter?.createGauge?.('bullmq.queue.jobs', { unit: '{jobs}' })
  for (const [state, count] of Object.entries(counts))
    gauge?.record(count, prefixed({ 'queue.name': name, 'queue.jobs.state': state }))
}

function prefixed(attributes: Attributes): Attributes {
  return Object.fromEntries(Object.entries(attributes).map(([name, value]) => [`bullmq.${name}`, value]))
}
