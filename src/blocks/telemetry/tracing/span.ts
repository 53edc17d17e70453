import type { AttributeValue, OperationKind } from '../../../core/contracts/tracing.ts'

/** One operation of a trace, as it is kept, sent and shown. Plain JSON. */
export interface Span {
  readonly traceId: string
  readonly spanId: string
  /** Absent for a trace's root span. */
  readonly parentId?: string
  readonly name: string
  readonly kind: OperationKind
  /** The program, and which of its processes. */
  readonly service: string
  readonly instance: string
  /** Milliseconds since 1970, fractional. */
  readonly startMs: number
  readonly durationMs: number
  /** The error message, if the operation failed. */
  readonly error?: string
  readonly attributes: Readonly<Record<string, AttributeValue>>
  /** Operations that led to this one without waiting for it. */
  readonly links: readonly SpanLink[]
}

export interface SpanLink {
  readonly traceId: string
  readonly spanId: string
}
