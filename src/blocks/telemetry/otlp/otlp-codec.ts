// Decodes the bodies of OTLP requests into spans, log lines and counters. A malformed body throws `corrupt`.
import { errorText } from '../../../core/base/error-text.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { LogLine } from '../logs/log-line.ts'
import type { Span } from '../tracing/span.ts'
import { fromOtlpLogs } from './otlp-logs.ts'
import { type CounterGrowth, fromOtlpSums } from './otlp-sums.ts'
import { logs, metrics, traces } from './otlp-messages.ts'
import { fromOtlpSpans, type Received } from './otlp-spans.ts'

/** How the body of a request is written: `application/x-protobuf` or `application/json`. */
export type OtlpFormat = 'protobuf' | 'json'

export function decodeSpans(body: Uint8Array, format: OtlpFormat): Received<Span> {
  return fromOtlpSpans(format === 'json' ? traces.fromJson(jsonOf(body)) : traces.decode(body))
}

export function decodeLogs(body: Uint8Array, format: OtlpFormat): readonly LogLine[] {
  return fromOtlpLogs(format === 'json' ? logs.fromJson(jsonOf(body)) : logs.decode(body))
}

export function decodeCounters(body: Uint8Array, format: OtlpFormat): Received<CounterGrowth> {
  return fromOtlpSums(format === 'json' ? metrics.fromJson(jsonOf(body)) : metrics.decode(body))
}

function jsonOf(body: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body))
  } catch (error) {
    throw new AlthingError('corrupt', `the OTLP body is not JSON: ${errorText(error)}`)
  }
}
