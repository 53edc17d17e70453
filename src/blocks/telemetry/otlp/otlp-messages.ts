import {
  bool,
  bytes,
  double,
  fixed64,
  hex,
  int,
  many,
  message,
  type Message,
  one,
  optional,
  type Received,
  type Sent,
  utf8,
} from '../../../core/contracts/protobuf.ts'

// The protocol buffer messages of OTLP, OpenTelemetry's protocol, with only the fields that Althing writes or reads.
// OTLP's JSON form has the same names, with ids in hexadecimal and 64-bit integers as strings.

interface SentValue {
  readonly stringValue?: string
  readonly boolValue?: boolean
  readonly intValue?: number
  readonly doubleValue?: number
}

/** A received `AnyValue`. At most one of the fields is set. */
export interface OtlpValue {
  readonly stringValue?: string | undefined
  readonly boolValue?: boolean | undefined
  readonly intValue?: number | undefined
  readonly doubleValue?: number | undefined
  readonly arrayValue?: { readonly values: readonly OtlpValue[] } | undefined
  readonly kvlistValue?: { readonly values: readonly OtlpAttribute[] } | undefined
  readonly bytesValue?: Uint8Array | undefined
}

export interface OtlpAttribute {
  readonly key: string
  readonly value: OtlpValue | undefined
}

const plainValue = {
  stringValue: optional(1, utf8),
  boolValue: optional(2, bool),
  intValue: optional(3, int),
  doubleValue: optional(4, double),
  bytesValue: optional(7, bytes),
}

/** Nested lists and maps are read to this depth. Anything deeper is left out. */
const maxDepth = 3

function valueOf(depth: number): Message<SentValue, OtlpValue> {
  if (depth === 0) return message(plainValue)
  const inner = valueOf(depth - 1)
  const entry = message({ key: one(1, utf8), value: one(2, inner) })
  return message({
    ...plainValue,
    arrayValue: optional(5, message({ values: many(1, inner) })),
    kvlistValue: optional(6, message({ values: many(1, entry) })),
  })
}

const value = valueOf(maxDepth)
const attribute = message({ key: one(1, utf8), value: one(2, value) })
const resource = message({ attributes: many(1, attribute) })
const scope = message({ name: one(1, utf8), version: one(2, utf8) })

const span = message({
  traceId: one(1, hex),
  spanId: one(2, hex),
  parentSpanId: one(4, hex),
  name: one(5, utf8),
  kind: one(6, int),
  startTimeUnixNano: one(7, fixed64),
  endTimeUnixNano: one(8, fixed64),
  attributes: many(9, attribute),
  events: many(11, message({ name: one(2, utf8), attributes: many(3, attribute) })),
  links: many(13, message({ traceId: one(1, hex), spanId: one(2, hex) })),
  status: one(15, message({ message: one(2, utf8), code: one(3, int) })),
})

const scopeSpans = message({ scope: one(1, scope), spans: many(2, span) })
const resourceSpans = message({ resource: one(1, resource), scopeSpans: many(2, scopeSpans) })
export const traces = message({ resourceSpans: many(1, resourceSpans) })

const logRecord = message({
  timeUnixNano: one(1, fixed64),
  severityNumber: one(2, int),
  severityText: one(3, utf8),
  body: one(5, value),
  attributes: many(6, attribute),
  traceId: one(9, hex),
  spanId: one(10, hex),
  observedTimeUnixNano: one(11, fixed64),
})

const scopeLogs = message({ scope: one(1, scope), logRecords: many(2, logRecord) })
const resourceLogs = message({ resource: one(1, resource), scopeLogs: many(2, scopeLogs) })
export const logs = message({ resourceLogs: many(1, resourceLogs) })

const point = message({
  startTimeUnixNano: one(2, fixed64),
  timeUnixNano: one(3, fixed64),
  asDouble: optional(4, double),
  asInt: optional(6, fixed64),
  attributes: many(7, attribute),
})

const sum = message({
  dataPoints: many(1, point),
  aggregationTemporality: one(2, int),
  isMonotonic: one(3, bool),
})
const metric = message({ name: one(1, utf8), sum: one(7, sum) })
const scopeMetrics = message({ scope: one(1, scope), metrics: many(2, metric) })
const resourceMetrics = message({ resource: one(1, resource), scopeMetrics: many(2, scopeMetrics) })
export const metrics = message({ resourceMetrics: many(1, resourceMetrics) })

/** Althing's receivers answer with this header. It tells a sender that they accept work counts and delta sums. */
export const receiverHeader = 'althing-receiver'

/** A receiver's response: how many items it rejected, and why. */
export const rejectedSpans = message({
  partialSuccess: one(1, message({ rejectedSpans: one(1, int), errorMessage: one(2, utf8) })),
})

export type SentTraces = Sent<typeof traces>
export type SentLogs = Sent<typeof logs>
export type SentMetrics = Sent<typeof metrics>
export type SentSpan = Sent<typeof span>
export type SentLogRecord = Sent<typeof logRecord>
export type SentAttribute = Sent<typeof attribute>
export type ReceivedTraces = Received<typeof traces>
export type ReceivedLogs = Received<typeof logs>
export type ReceivedMetrics = Received<typeof metrics>
export type ReceivedSpan = Received<typeof span>
export type ReceivedLogRecord = Received<typeof logRecord>
