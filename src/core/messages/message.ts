import { durationArgument } from '../contracts/duration-argument.ts'
import type { Duration } from '../base/duration.ts'
import { invalidArgument } from '../contracts/errors.ts'
import { formatTraceparent } from '../contracts/trace-context.ts'
import { currentTrace } from '../contracts/tracing.ts'
import { valueJson } from '../contracts/values.ts'
import { wholeNumber } from '../contracts/whole-number.ts'
import { shortText } from '../block/names.ts'
import { currentScope } from '../block/call-scope.ts'

/** Whatever else its sender says of a message, by name: kept as it is. */
export type Headers = Readonly<Record<string, string | number | boolean>>

/** What every message says beside its data, whatever sends it. */
export interface MessageHeader {
  /** Wall time at which it was sent. */
  readonly atMs: number
  /** Where it was sent: `orders.eu.placed`. */
  readonly subject?: string | undefined
  /** What kind of thing it tells of: `order.placed`. */
  readonly type?: string | undefined
  /** Of the form of its data. Default 1. */
  readonly version?: number | undefined
  /** Who sent it. */
  readonly source?: string | undefined
  /** What it belongs to: a request, an order. */
  readonly correlationId?: string | undefined
  /** Higher comes first. */
  readonly priority?: number | undefined
  /** Worth nothing after so long. */
  readonly ttlMs?: number | undefined
  /** Of the trace that it belongs to (W3C). */
  readonly traceparent?: string | undefined
  /** Default JSON. */
  readonly contentType?: string | undefined
  readonly headers?: Headers | undefined
}

/** What a sender may say of a message. */
export interface MessageOptions {
  /** Where it is sent: `orders.eu.placed`. */
  readonly subject?: string
  /** What kind of thing it tells of: `order.placed`. */
  readonly type?: string
  /** Of the form of its data. Default 1. */
  readonly version?: number
  /** Who sends it. */
  readonly source?: string
  /** What it belongs to: a request, an order. */
  readonly correlationId?: string
  /** Higher comes first. Default 0. */
  readonly priority?: number
  /** Worth nothing after so long. */
  readonly ttl?: Duration
  /** Of the trace that it belongs to (W3C). Default: that of the request, job or message in whose handler it is sent. */
  readonly traceparent?: string
  /** Default JSON. */
  readonly contentType?: string
  /** Whatever else is to be said of it. */
  readonly headers?: Headers
}

/** The names of {@link MessageOptions}, and of the options of any call. */
export const sendOptionNames = [
  ...['subject', 'type', 'version', 'source', 'correlationId', 'priority', 'ttl', 'traceparent'],
  ...['contentType', 'headers', 'signal', 'timeoutMs'],
]

const textCharsMax = 256
const priorityMax = 1_000_000_000
const headersMax = 64

/** Of the operation that sends the message; where nobody traces, of the request on whose behalf it is sent. */
export function currentTraceparent(): string | undefined {
  const trace = currentTrace() ?? currentScope()?.trace
  return trace === undefined ? undefined : formatTraceparent(trace)
}

/** Throws `invalid-argument`. */
export function messageHeader(options: MessageOptions, atMs: number): MessageHeader {
  const { subject, type, version, source, correlationId, priority, ttl } = options
  const { traceparent = currentTraceparent() } = options
  const { contentType, headers } = options
  return {
    atMs,
    subject: shortText('subject', subject, textCharsMax),
    type: shortText('type', type, textCharsMax),
    version: version === undefined ? undefined : wholeNumber('version', version, 1, priorityMax),
    source: shortText('source', source, textCharsMax),
    correlationId: shortText('correlationId', correlationId, textCharsMax),
    priority:
      priority === undefined ? undefined : wholeNumber('priority', priority, -priorityMax, priorityMax),
    ttlMs: ttl === undefined ? undefined : durationArgument('ttl', ttl),
    traceparent: shortText('traceparent', traceparent, textCharsMax),
    contentType: shortText('contentType', contentType, textCharsMax),
    headers: headers === undefined ? undefined : checkedHeaders('headers', headers),
  }
}

/** Throws `invalid-argument`. */
export function checkedHeaders(field: string, headers: Headers): Headers {
  const values: readonly unknown[] | undefined =
    typeof headers === 'object' && headers !== null ? Object.values(headers) : undefined
  const isRight = values?.every((value) => ['string', 'number', 'boolean'].includes(typeof value)) === true
  if (isRight && values !== undefined && values.length <= headersMax) return headers
  const allowed = `an object of at most ${headersMax} texts, numbers and booleans`
  throw invalidArgument(field, headers, allowed)
}

/** What is sent, as JSON; empty for `undefined`. Throws `invalid-argument`. */
export function dataText(data: unknown, field = 'data'): string {
  return valueJson(field, data)
}
