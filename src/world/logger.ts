import { createRequire } from 'node:module'
import type pino from 'pino'
import { isError } from '../core/base/any-realm.ts'
import { visibleJson } from '../core/base/visible-text.ts'
import { currentTrace } from '../core/contracts/tracing.ts'
import type { Logger, LogLevel } from '../core/contracts/world.ts'

const ranks: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 }

/** JSON lines on stderr, with nothing in them that a terminal obeys. Synchronous: the lines before a crash are the ones that matter. */
export class NodeLogger implements Logger {
  readonly #level: LogLevel
  #pino: pino.Logger | undefined

  constructor(level: LogLevel = 'info') {
    this.#level = level
  }

  log(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    if (ranks[level] < ranks[this.#level]) return
    this.#pino ??= startPino(this.#level)
    this.#pino[level]({ ...plainFields(fields), ...traceFields() }, message)
  }
}

/** With the first line: most programs and commands never write one. */
function loadPino(): typeof pino {
  return createRequire(import.meta.url)('pino') as typeof pino
}

function startPino(level: LogLevel): pino.Logger {
  const create = loadPino()
  const destination = create.destination({ fd: 2, sync: true })
  return create(
    { level, base: { pid: process.pid }, timestamp: create.stdTimeFunctions.isoTime },
    { write: (line) => void destination.write(visibleJson(line)) },
  )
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
      isError(value) ? loadPino().stdSerializers.err(value) : value,
    ]),
  )
}
