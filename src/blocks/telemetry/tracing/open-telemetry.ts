import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type Increment, takeCounts } from '../../../core/contracts/counters.ts'
import type { TraceContext } from '../../../core/contracts/trace-context.ts'
import {
  type AttributeValue,
  type OperationKind,
  operationsChannel,
  suppressors,
  type TracedOperation,
} from '../../../core/contracts/tracing.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { bounded, textOf } from '../../../core/metrics/plain-fields.ts'
import { busyAttribute, measuredMs } from '../analysis/bottleneck.ts'
import { exportedAttributes } from './exported-attributes.ts'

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

/** The values of OpenTelemetry's `SpanKind`. */
const kinds: Readonly<Record<OperationKind, number>> = {
  internal: 0,
  server: 1,
  client: 2,
  producer: 3,
  consumer: 4,
}
const errorStatus = 2
/** The context keys of `@opentelemetry/core`. */
const suppressKey = Symbol.for('OpenTelemetry SDK Context Key SUPPRESS_TRACING')
const requestKey = Symbol.for('OpenTelemetry SDK Context Key RPC_METADATA')

interface OtelContext {
  getValue?(key: symbol): unknown
  setValue?(key: symbol, value: unknown): unknown
}

/** An incoming request for which the SDK's HTTP instrumentation has a span. */
interface SdkRequest {
  readonly span: OtelSpan
  route?: AttributeValue | undefined
}

/** An operation's trace context, backed by a span of the program's own OpenTelemetry SDK. */
class SdkPlace implements TraceContext {
  readonly span: OtelSpan
  readonly baggage: string | undefined
  /** Set if the SDK's HTTP instrumentation created the span, and will end it. */
  request: SdkRequest | undefined
  /** The event loop's total idle time when the operation began. */
  idleMs = 0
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

/** Passes the operations of all blocks to the program's OpenTelemetry SDK, which samples and exports them. */
export class OpenTelemetryBridge {
  readonly #api: OpenTelemetryApi
  readonly #clock: Clock

  readonly #counters = new Map<string, OtelCounter>()
  #stopCounting: (() => void) | undefined

  constructor(api: OpenTelemetryApi, clock: Clock) {
    this.#api = api
    this.#clock = clock
  }

  start(): void {
    subscribe(operationsChannel, this.#listen)
    suppressors.push(this.#suppress)
    this.#stopCounting = takeCounts((increment) => this.#count(increment))
  }

  stop(): void {
    unsubscribe(operationsChannel, this.#listen)
    if (suppressors.includes(this.#suppress)) suppressors.splice(suppressors.indexOf(this.#suppress), 1)
    this.#stopCounting?.()
  }

  /** Runs one of Althing's own network calls, so that the SDK's instrumentation does not trace it. */
  readonly #suppress = <T>(call: () => T): T =>
    this.#api.context.with(this.#activeContext(true) as never, call) as T

  #activeContext(isSuppressed: boolean): unknown {
    const active = this.#api.context.active() as OtelContext
    return active.setValue?.(suppressKey, isSuppressed) ?? active
  }

  #count({ name, by, labels }: Increment): void {
    const counter = this.#counters.get(name) ?? this.#api.metrics?.getMeter('althing').createCounter(name)
    if (counter === undefined) return
    this.#counters.set(name, counter)
    counter.add(by, labels)
  }

  /** Receives each operation twice: when it begins, and when it has an outcome. */
  readonly #listen = (message: unknown): void => {
    const operation = message as TracedOperation
    const { context } = operation
    if (operation.outcome === undefined) {
      if (context === undefined) this.#begin(operation)
    } else if (context instanceof SdkPlace) this.#end(operation, context)
  }

  #begin(operation: TracedOperation): void {
    const { kind, attributes, cause, remote, earlierMs = 0 } = operation
    // Skip the calls that a background loop makes after its span has ended.
    if (kind === 'client' && cause?.outcome !== undefined) return
    const isRequest = kind === 'server' && 'http.request.method' in attributes
    const active = this.#api.context.active() as OtelContext
    const request = isRequest ? (active.getValue?.(requestKey) as SdkRequest | undefined) : undefined
    const place = new SdkPlace(
      request?.span ?? this.#startSpan(operation),
      (remote ?? cause?.context)?.baggage,
    )
    place.request = request
    place.idleMs = (this.#clock.idleMs?.() ?? 0) - earlierMs
    operation.context = place
    operation.startedMs = this.#clock.monotonicMs() - earlierMs
  }

  #end(operation: TracedOperation, { span, request, idleMs }: SdkPlace): void {
    const durationMs = this.#clock.monotonicMs() - (operation.startedMs ?? 0)
    if (durationMs >= measuredMs && this.#clock.idleMs !== undefined)
      span.setAttributes({ [busyAttribute]: Math.max(0, durationMs - this.#clock.idleMs() + idleMs) })
    if (request === undefined) return end(operation, span)
    span.setAttributes(exportedAttributes(operation))
    request.route = operation.attributes['http.route'] ?? request.route
  }

  #startSpan(operation: TracedOperation): OtelSpan {
    const { trace, context } = this.#api
    const { name, kind = 'internal', links = [], earlierMs = 0 } = operation
    const parent = this.#parentOf(operation)
    const options = {
      kind: kinds[kind],
      links: links.map((link) => ({ context: sdkContext(link) })),
      ...(earlierMs > 0 ? { startTime: this.#clock.wallMs() - earlierMs } : {}),
    }
    const span = trace.getTracer('althing').startSpan(name, options, parent as never)
    const own = trace.setSpan(parent as never, span as never)
    operation.around = (work) => context.with(own as never, work)
    return span
  }

  /** Finds a span's parent. The SDK's active span wins, since its instrumentation has read the request's headers. */
  #parentOf({ cause, remote, kind }: TracedOperation): unknown {
    const { trace, context } = this.#api
    // A message may arrive on one of our own, uninstrumented connections.
    const active = kind === 'consumer' ? this.#activeContext(false) : context.active()
    if (kind !== 'consumer' && trace.getSpanContext(active as never) !== undefined) return active
    if (cause?.context instanceof SdkPlace) return trace.setSpan(active as never, cause.context.span as never)
    if (remote === undefined) return active
    const traceState = remote.state === undefined ? undefined : this.#api.createTraceState?.(remote.state)
    return trace.setSpanContext(active as never, { ...sdkContext(remote), traceState } as never)
  }
}

function end(operation: TracedOperation, span: OtelSpan): void {
  const { name, outcome, error } = operation
  span.updateName(bounded(name))
  span.setAttributes(exportedAttributes(operation))
  if (outcome === 'failed') span.setStatus({ code: errorStatus, message: bounded(textOf(error)) })
  span.end()
}

function sdkContext({ traceId, spanId, flags }: TraceContext): OtelSpanContext {
  return { traceId, spanId, traceFlags: flags & 1, isRemote: true }
}
