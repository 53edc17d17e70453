// Converts between RabbitMQ's messages and those of a bridge, which have JSON data and Althing's header fields.
import { textFromBytes } from '../../core/base/bytes.ts'
import { checkLoss } from '../../core/contracts/check-loss.ts'
import { valueJson, parseSharedJson } from '../../core/contracts/values.ts'
import type { Headers } from '../../core/messages/message.ts'
import type { BridgedMessage } from '../../blocks/queues/bridges/bridge-end.ts'

/** The AMQP 0-9-1 properties that the bridge uses. */
export interface RabbitProperties {
  readonly messageId?: string | undefined
  readonly type?: string | undefined
  readonly appId?: string | undefined
  readonly correlationId?: string | undefined
  readonly priority?: number | undefined
  /** The time to live in milliseconds, as a string. */
  readonly expiration?: string | undefined
  readonly contentType?: string | undefined
  readonly headers?: Readonly<Record<string, unknown>> | undefined
  /** In Unix seconds. */
  readonly timestamp?: number | undefined
  readonly replyTo?: string | undefined
  readonly contentEncoding?: string | undefined
}

export interface RabbitMessage {
  readonly content: Buffer
  readonly properties: RabbitProperties
  readonly fields: { readonly exchange: string; readonly routingKey: string }
}

/** Properties that Althing's messages have no field for become headers with these names. */
const headerOfProperty = {
  timestamp: 'amqp-timestamp',
  replyTo: 'amqp-reply-to',
  contentEncoding: 'amqp-content-encoding',
} as const
const propertyHeaders = Object.entries(headerOfProperty) as readonly [keyof typeof headerOfProperty, string][]

/** Headers that record a message's route. RabbitMQ acts on them itself, so they are not sent back. */
const brokerHeaders = /^(?:CC|BCC|x-death|x-(?:first|last)-death-.*)$/
const maxPriority = 255

/** Converts a received message. `newId` supplies an id if it has none. */
export function fromRabbit(
  { content, properties, fields }: RabbitMessage,
  nowMs: number,
  newId: () => string,
): BridgedMessage {
  const { messageId, type, appId, correlationId, priority, expiration } = properties
  const { traceparent, dataversion, ...others } = properties.headers ?? {}
  const headers: Record<string, unknown> = others
  const version = typeof dataversion === 'number' && dataversion >= 1 ? Math.floor(dataversion) : undefined
  for (const [property, name] of propertyHeaders)
    if (properties[property] !== undefined) headers[name] = properties[property]
  const { data, contentType } = dataIn(content, properties)
  return {
    id: messageId === undefined || messageId === '' ? newId() : messageId,
    header: {
      atMs: nowMs,
      subject: fields.exchange === '' ? undefined : fields.routingKey,
      type,
      version,
      source: appId,
      correlationId,
      priority,
      // An expiration of 0 means "only for a consumer that is ready". The bridge was, so no limit remains.
      ttlMs: Number(expiration ?? 0) || undefined,
      traceparent: typeof traceparent === 'string' ? traceparent : undefined,
      contentType,
      headers: Object.keys(headers).length === 0 ? undefined : flatHeaders(headers),
    },
    data,
  }
}

export function toRabbit(
  { id, header, data }: BridgedMessage,
  nowMs: number,
): { readonly content: Buffer; readonly properties: RabbitProperties } {
  const { atMs, type, version, source, correlationId, priority, ttlMs, traceparent, contentType } = header
  const headers: Record<string, string | number | boolean> = {}
  for (const [name, value] of Object.entries(header.headers ?? {}))
    if (!brokerHeaders.test(name)) headers[name] = value
  if (version !== undefined) headers['dataversion'] = version
  if (traceparent !== undefined) headers['traceparent'] = traceparent
  const properties: Record<string, unknown> = {
    messageId: id,
    type,
    appId: source,
    correlationId,
    priority: priority === undefined ? undefined : Math.min(maxPriority, Math.max(0, priority)),
    expiration: ttlMs === undefined ? undefined : String(Math.max(0, Math.ceil(atMs + ttlMs - nowMs))),
    contentType: contentType ?? 'application/json',
    timestamp: Math.floor(atMs / 1_000),
  }
  for (const [property, name] of propertyHeaders) {
    if (headers[name] !== undefined) properties[property] = headers[name]
    delete headers[name]
  }
  return {
    content: contentOf(checkLoss('data', data, true), properties),
    properties: { ...properties, headers },
  }
}

type ContentKind = 'json' | 'text' | 'bytes'

function kindOf({ contentType, contentEncoding }: RabbitProperties): ContentKind {
  if (contentEncoding !== undefined && !/^utf-?8$/i.test(contentEncoding)) return 'bytes'
  if (contentType === undefined || /^[^;]*[/+]json\s*(?:;|$)/i.test(contentType)) return 'json'
  return /^text\//i.test(contentType) ? 'text' : 'bytes'
}

/** Decodes JSON to its value, text to a string, and all else to base64. Mislabelled content gets a type that fits. */
function dataIn(
  content: Buffer,
  properties: RabbitProperties,
): { readonly data: unknown; readonly contentType: string | undefined } {
  const { contentType } = properties
  const kind = kindOf(properties)
  if (kind === 'bytes') return { data: content.toString('base64'), contentType }
  if (content.length === 0 && kind === 'json') return { data: undefined, contentType }
  let text: string
  try {
    text = textFromBytes(content)
  } catch {
    return { data: content.toString('base64'), contentType: 'application/octet-stream' }
  }
  if (kind === 'text') return { data: text, contentType }
  try {
    return { data: parseSharedJson(text), contentType }
  } catch {
    return { data: text, contentType: 'text/plain' }
  }
}

function contentOf(data: unknown, properties: RabbitProperties): Buffer {
  const kind = kindOf(properties)
  // A sender may have given a text or binary type to a value that is not a string.
  if (kind === 'json' || typeof data !== 'string') return Buffer.from(valueJson('data', data, 'shared'))
  return Buffer.from(data, kind === 'text' ? 'utf8' : 'base64')
}

/** AMQP headers may also be tables, lists, times and bytes. Those become JSON strings. */
function flatHeaders(headers: Readonly<Record<string, unknown>>): Headers {
  const isPlain = (value: unknown): value is string | number | boolean =>
    ['string', 'number', 'boolean'].includes(typeof value)
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name, isPlain(value) ? value : JSON.stringify(value)]),
  )
}
