import { durationArgument } from '../contracts/duration-argument.ts'
import type { Duration } from '../base/duration.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { formatTraceparent } from '../contracts/trace-context.ts'
import { currentTrace } from '../contracts/tracing.ts'
import { valueJson, type ValueDialect } from '../contracts/values.ts'
import { wholeNumber } from '../contracts/whole-number.ts'
import { shortText } from '../block/names.ts'
import { currentScope } from '../block/call-scope.ts'

/** Custom message headers, which are delivered unchanged. */
export type Headers = Readonly<Record<string, string | number | boolean>>

/** The metadata of a message or job. */
export interface MessageHeader {
  /** When the message was sent, in Unix milliseconds. */
  readonly atMs: number
  /** The message's subject, such as `orders.eu.placed`. */
  readonly subject?: string | undefined
  /** The message's type, such as `order.placed`. */
  readonly type?: string | undefined
  /** The schema version of the payload. Default 1. */
  readonly version?: number | undefined
  /** The name of the sender. */
  readonly source?: string | undefined
  /** An id that links related messages, such as a request or order id. */
  readonly correlationId?: string | undefined
  /** The priority in a queue; higher values run first. Default 0. */
  readonly priority?: number | undefined
  /** The message expires after this many milliseconds. */
  readonly ttlMs?: number | undefined
  /** The W3C `traceparent` of the message's trace. */
  readonly traceparent?: string | undefined
  /** The payload's media type. Default: JSON. */
  readonly contentType?: string | undefined
  /** Custom message headers, which are delivered unchanged. */
  readonly headers?: Headers | undefined
}

/** Optional metadata for a message or job. */
export interface MessageOptions {
  /** The message's subject, such as `orders.eu.placed`. */
  readonly subject?: string
  /** The message's type, such as `order.placed`. */
  readonly type?: string
  /** The schema version of the payload. Default 1. */
  readonly version?: number
  /** The name of the sender. */
  readonly source?: string
  /** An id that links related messages, such as a request or order id. */
  readonly correlationId?: string
  /** The priority in a queue; higher values run first. Default 0. */
  readonly priority?: number
  /** The message expires if it is not handled within this time. Default: never. */
  readonly ttl?: Duration
  /** The W3C `traceparent` to propagate. Default: that of the request, job or message being handled. */
  readonly traceparent?: string
  /** The payload's media type. Default: JSON. */
  readonly contentType?: string
  /** Custom message headers, which are delivered unchanged. */
  readonly headers?: Headers
}

/** The names of {@link MessageOptions}, plus those that every call accepts. */
export const sendOptionNames = [
  ...['subject', 'type', 'version', 'source', 'correlationId', 'priority', 'ttl', 'traceparent'],
  ...['contentType', 'headers', 'signal', 'timeoutMs'],
]

const maxTextChars = 256
export const maxPriority = 1_000_000_000
const maxHeaders = 64

/** Returns the `traceparent` of the current operation, or without a tracer, that of the request being handled. */
export function currentTraceparent(): string | undefined {
  const trace = currentTrace() ?? currentScope()?.trace
  return trace === undefined ? undefined : formatTraceparent(trace)
}

/** Checks the options, and builds the header. Throws `invalid-argument`. */
export function messageHeader(options: MessageOptions, atMs: number): MessageHeader {
  const { subject, type, version, source, correlationId, priority, ttl, contentType, headers } = options
  const { traceparent = currentTraceparent() } = options
  return {
    atMs,
    subject: shortText('subject', subject, maxTextChars),
    type: shortText('type', type, maxTextChars),
    version: version === undefined ? undefined : wholeNumber('version', version, 1, maxPriority),
    source: shortText('source', source, maxTextChars),
    correlationId: shortText('correlationId', correlationId, maxTextChars),
    priority: checkedPriority(priority),
    ttlMs: ttl === undefined ? undefined : durationArgument('ttl', ttl),
    traceparent: shortText('traceparent', traceparent, maxTextChars),
    contentType: shortText('contentType', contentType, maxTextChars),
    headers: headers === undefined ? undefined : checkedHeaders('headers', headers),
  }
}

export function checkedPriority(priority: number | undefined): number | undefined {
  return priority === undefined ? undefined : wholeNumber('priority', priority, -maxPriority, maxPriority)
}

export function checkedHeaders(field: string, headers: Headers): Headers {
  const values = typeof headers === 'object' && headers !== null ? Object.values(headers) : undefined
  const isScalar = (value: unknown) => ['string', 'number', 'boolean'].includes(typeof value)
  if (values?.every(isScalar) && values.length <= maxHeaders) return headers
  const allowed = `an object of at most ${maxHeaders} strings, numbers and booleans`
  throw invalidArgument(field, headers, allowed)
}

/** Encodes a payload as JSON, or as '' for `undefined`. Throws `invalid-argument`. */
export function dataText(data: unknown, field = 'data', dialect?: ValueDialect): string {
  return valueJson(field, data, dialect)
}
