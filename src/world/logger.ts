import pino from 'pino'
import { visibleJson } from '../base/visible-text.ts'
import { currentTrace } from '../contracts/tracing.ts'
import type { Logger, LogLevel } from '../contracts/world.ts'

/** JSON lines on stderr, with nothing in them that a terminal obeys. Synchronous: the lines before a crash are the ones that matter. */
export class NodeLogger implements Logger {
  readonly #pino: pino.Logger

  constructor(level: LogLevel = 'info') {
    const destination = pino.destination({ fd: 2, sync: true })
    this.#pino = pino(
      { level, base: { pid: process.pid }, timestamp: pino.stdTimeFunctions.isoTime },
      { write: (line) => void destination.write(visibleJson(line)) },
    )
  }

  log(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    this.#pino[level]({ ...plainFields(fields), ...traceFields() }, message)
  }
}

/** By the names that OpenTelemetry gives them in logs. */
export function traceFields(): { readonly trace_id?: string; readonly span_id?: string } {
  const place = currentTrace()
  return place === undefined ? {} : { trace_id: place.traceId, span_id: place.spanId }
}

/** JSON has no form for an `Error`: it would be written as `{}`. */
function plainFields(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      value instanceof Error ? pino.stdSerializers.err(value) : value,
    ]),
  )
}
