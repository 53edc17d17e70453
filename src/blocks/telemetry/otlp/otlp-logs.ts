// Converts log lines to and from OTLP, OpenTelemetry's protocol.
import type { LogLevel } from '../../../core/contracts/world.ts'
import type { LogLine } from '../logs/log-line.ts'
import { bounded } from '../../../core/metrics/plain-fields.ts'
import { fromOtlpAttributes, fromOtlpValue, toOtlpAttributes } from './otlp-attributes.ts'
import type { ReceivedLogRecord, ReceivedLogs, SentLogRecord, SentLogs } from './otlp-messages.ts'
import { byResource, fromNanos, type Origin, originOf, ownScope, toNanos } from './otlp-resource.ts'
import { isId } from './otlp-spans.ts'

/** The lowest OTLP severity number of each level. Each level spans four numbers. */
const severities: Readonly<Record<LogLevel, number>> = { debug: 5, info: 9, warn: 13, error: 17 }

export function toOtlpLogs(lines: readonly LogLine[]): SentLogs {
  const resourceLogs = byResource(lines).map(({ resource, items }) => ({
    resource,
    scopeLogs: [{ scope: ownScope, logRecords: items.map(toOtlpRecord) }],
  }))
  return { resourceLogs }
}

function toOtlpRecord({ atMs, level, message, fields, traceId = '', spanId = '' }: LogLine): SentLogRecord {
  return {
    timeUnixNano: toNanos(atMs),
    observedTimeUnixNano: toNanos(atMs),
    severityNumber: severities[level],
    severityText: level,
    body: { stringValue: message },
    attributes: toOtlpAttributes(fields),
    ...(isId(traceId, 32) ? { traceId } : {}),
    ...(isId(spanId, 16) ? { spanId } : {}),
  }
}

export function fromOtlpLogs({ resourceLogs }: ReceivedLogs): readonly LogLine[] {
  return resourceLogs.flatMap(({ resource, scopeLogs }) => {
    const origin = originOf(resource)
    return scopeLogs.flatMap(({ logRecords }) => logRecords.map((record) => fromOtlpRecord(record, origin)))
  })
}

function fromOtlpRecord(record: ReceivedLogRecord, origin: Origin): LogLine {
  const { timeUnixNano, observedTimeUnixNano, severityNumber, body, attributes, traceId, spanId } = record
  return {
    atMs: fromNanos(timeUnixNano === '0' ? observedTimeUnixNano : timeUnixNano),
    level: levelOf(severityNumber),
    message: bounded(String(fromOtlpValue(body) ?? '')),
    ...origin,
    fields: fromOtlpAttributes(attributes),
    ...(isId(traceId, 32) ? { traceId } : {}),
    ...(isId(spanId, 16) ? { spanId } : {}),
  }
}

function levelOf(severity: number): LogLevel {
  if (severity >= severities.error) return 'error'
  if (severity >= severities.warn) return 'warn'
  // 0 means unspecified.
  return severity >= severities.info || severity === 0 ? 'info' : 'debug'
}
