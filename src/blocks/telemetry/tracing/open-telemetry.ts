import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type CountedFigure, takeFigures } from '../../../core/contracts/figures.ts'
import type { TraceContext } from '../../../core/contracts/trace-context.ts'
import {
  type AttributeValue,
  type OperationKind,
  operationsChannel,
  type TracedOperation,
} from '../../../core/contracts/tracing.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { textOf } from '../../../core/metrics/plain-fields.ts'

interface OtelSpanContext {
  readonly traceId: string
  readonly spanId: string
  readonly traceFlags: number
  readonly isRemote?: boolean
}

interface OtelSpan {
  /** Returns the span's trace id, span id and trace state. */
  spanContext(): OtelSpanContext & { readonly traceState?: { serialize(): string } }
  /** Sets attributes on the span. */
  setAttributes(attributes: Readonly<Record<string, AttributeValue>>): unknown
  /** Renames the span. */
  updateName(name: string): unknown
  /** Sets the span's status. */
  setStatus(status: { readonly code: number; readonly message?: string }): unknown
  /** Ends the span. */
  end(): void
}

interface OtelCounter {
  /** Increments the counter. */
  add(by: number, attributes: Readonly<Record<string, AttributeValue>>): void
}

interface SpanOptions {
  /** The span's OpenTelemetry `SpanKind`. */
  kind?: number
  /** When the span started, in milliseconds since the Unix epoch. */
  startTime?: number
  /** Related spans, which may belong to other traces. */
  links?: { context: OtelSpanContext }[]
}

/** The subset of `@opentelemetry/api` that Althing uses. */
export interface OpenTelemetryApi {
  readonly trace: {
    /** Returns the tracer with this name. */
    getTracer(name: string): { startSpan(name: string, options?: SpanOptions, context?: never): OtelSpan }
    /** Returns a copy of the context with the span set as active. */
    setSpan(context: never, span: never): unknown
    /** Returns a copy of the context that carries the span context. */
    setSpanContext(context: never, span: never): unknown
    /** Returns the span context that a context carries, if any. */
    getSpanContext(context: never): OtelSpanContext | undefined
  }
  readonly context: { active(): unknown; with(context: never, work: () => unknown): unknown }
  /** Parses a W3C `tracestate` header. */
  createTraceState?(text: string): unknown
  readonly metrics?: { getMeter(name: string): { createCounter(name: string): OtelCounter } }
}

const kinds: Readonly<Record<OperationKind, number>> = {
  internal: 0,
  server: 1,
  client: 2,
  producer: 3,
  consumer: 4,
}
const failed = 2

/** An operation as a span of the program's own OpenTelemetry SDK. */
class SdkPlace implements TraceContext {
  readonly span: OtelSpan
  readonly baggage: string | undefined
  readonly #context: ReturnType<OtelSpan['spanContext']>

  constructor(span: OtelSpan, baggage: string | undefined) {
    this.baggage = baggage
    this.span = span
    this.#context = span.spanContext()
  }

  get traceId(): string {
    return this.#context.traceId
  }

  get spanId(): string {
    return this.#context.spanId
  }

  get flags(): number {
    return this.#context.traceFlags
  }

  get state(): string | undefined {
    return this.#context.traceState?.serialize() || undefined
  }
}

/** Shows the operations of all blocks to the OpenTelemetry SDK that the program has: it samples and exports them as its own. */
export class OpenTelemetryBridge {
  readonly #api: OpenTelemetryApi
  readonly #clock: Clock

  readonly #counters = new Map<string, OtelCounter>()
  #leaveFigures: (() => void) | undefined

  constructor(api: OpenTelemetryApi, clock: Clock) {
    this.#api = api
    this.#clock = clock
  }

  start(): void {
    subscribe(operationsChannel, this.#listen)
    this.#leaveFigures = takeFigures((figure) => this.#count(figure))
  }

  stop(): void {
    unsubscribe(operationsChannel, this.#listen)
    this.#leaveFigures?.()
  }

  #count({ name, by, labels }: CountedFigure): void {
    const counter = this.#counters.get(name) ?? this.#api.metrics?.getMeter('althing').createCounter(name)
    if (counter === undefined) return
    this.#counters.set(name, counter)
    counter.add(by, labels)
  }

  readonly #listen = (message: unknown): void => {
    const operation = message as TracedOperation
    const { context } = operation
    if (operation.outcome === undefined) {
      if (context === undefined) this.#begin(operation)
    } else if (context instanceof SdkPlace) end(operation, context.span)
  }

  #begin(operation: TracedOperation): void {
    const { trace, context } = this.#api
    const { name, kind = 'internal', links = [], earlierMs = 0 } = operation
    const parent = this.#parentOf(operation)
    const options = {
      kind: kinds[kind],
      links: links.map((link) => ({ context: sdkContext(link) })),
      ...(earlierMs > 0 ? { startTime: this.#clock.wallMs() - earlierMs } : {}),
    }
    const span = trace.getTracer('althing').startSpan(name, options, parent as never)
    operation.context = new SdkPlace(span, (operation.remote ?? operation.cause?.context)?.baggage)
    const own = trace.setSpan(parent as never, span as never)
    operation.around = (work) => context.with(own as never, work)
  }

  /** Spans of the program come first: its own instrumentation has read what came with the request. */
  #parentOf({ cause, remote }: TracedOperation): unknown {
    const { trace, context } = this.#api
    const active = context.active()
    if (trace.getSpanContext(active as never) !== undefined) return active
    if (cause?.context instanceof SdkPlace) return trace.setSpan(active as never, cause.context.span as never)
    if (remote === undefined) return active
    const traceState = remote.state === undefined ? undefined : this.#api.createTraceState?.(remote.state)
    return trace.setSpanContext(active as never, { ...sdkContext(remote), traceState } as never)
  }
}

function end({ name, subject, attributes, outcome, error }: TracedOperation, span: OtelSpan): void {
  span.updateName(name)
  span.setAttributes(subject === undefined ? attributes : { 'althing.subject': subject, ...attributes })
  if (outcome === 'failed') span.setStatus({ code: failed, message: textOf(error) })
  span.end()
}

function sdkContext({ traceId, spanId, flags }: TraceContext): OtelSpanContext {
  return { traceId, spanId, traceFlags: flags & 1, isRemote: true }
}
