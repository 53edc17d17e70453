import { isoSeconds } from '../base/format-time.ts'
import { withDefaults } from '../base/with-defaults.ts'
import { invalidArgument } from '../contracts/errors.ts'
import type { MessageHeader, MessageOptions } from './message.ts'

/** A message in the CloudEvents 1.0 JSON format. Custom headers become extension attributes. */
export interface CloudEvent {
  readonly specversion: '1.0'
  readonly id: string
  readonly source: string
  readonly type: string
  readonly subject?: string
  readonly time?: string
  readonly datacontenttype?: string
  readonly data?: unknown
  readonly [extension: string]: unknown
}

/** Maps our header fields to the names of CloudEvents extensions. */
const extensions = {
  version: 'dataversion',
  correlationId: 'correlationid',
  priority: 'priority',
  ttlMs: 'ttlms',
  traceparent: 'traceparent',
} as const

const reservedNames: readonly string[] = [
  ...['specversion', 'id', 'source', 'type', 'subject', 'time', 'datacontenttype', 'data', 'data_base64'],
  ...Object.values(extensions),
]

/**
 * Converts a bus message, or a job as `{ id, data, ...header }`, to a CloudEvent. Throws `invalid-argument`
 * for a header name that CloudEvents forbids.
 */
export function toCloudEvent(
  message: MessageHeader & { readonly id: string; readonly data: unknown },
): CloudEvent {
  const { id, data, atMs, subject, headers = {} } = message
  for (const name of Object.keys(headers))
    if (!/^[a-z0-9]{1,20}$/.test(name) || reservedNames.includes(name))
      throw invalidArgument(
        'headers',
        name,
        'names of 1 to 20 lower-case letters and digits that CloudEvents does not use',
      )
  const named = Object.entries(extensions).map(([field, name]) => [
    name,
    message[field as keyof typeof extensions],
  ])
  return {
    specversion: '1.0',
    id,
    source: message.source ?? 'althing',
    type: message.type ?? 'message',
    time: isoSeconds(atMs),
    datacontenttype: message.contentType ?? 'application/json',
    ...withDefaults({}, { subject, data, ...Object.fromEntries(named) }),
    ...headers,
  }
}

/** Converts a CloudEvents 1.0 event to the `data` and options for `publish` or `add`. Throws `invalid-argument`. */
export function fromCloudEvent(event: CloudEvent): MessageOptions & { readonly data: unknown } {
  for (const field of ['id', 'source', 'type'] as const)
    if (typeof event[field] !== 'string' || event[field] === '')
      throw invalidArgument(field, event[field], 'a non-empty string, as CloudEvents requires')
  if (event.specversion !== '1.0') throw invalidArgument('specversion', event.specversion, "'1.0'")
  const { type, source, subject, data, datacontenttype: contentType } = event
  const { ttlMs: ttl, ...named } = Object.fromEntries(
    Object.entries(extensions).map(([field, name]) => [field, event[name]]),
  )
  const others = Object.entries(event).filter(([name]) => !reservedNames.includes(name))
  const headers = others.length === 0 ? undefined : Object.fromEntries(others)
  const given = { type, source, subject, contentType, ...named, ttl, headers }
  return { data, ...(withDefaults({}, given) as MessageOptions) }
}
