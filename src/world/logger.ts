import { writeSync } from 'node:fs'
import { createRequire } from 'node:module'
import { inspect } from 'node:util'
import type pino from 'pino'
import { isError } from '../core/base/any-realm.ts'
import { loggedValue } from '../core/base/masking.ts'
import { visibleJson } from '../core/base/visible-text.ts'
import { currentTrace } from '../core/contracts/tracing.ts'
import type { Logger, LogLevel } from '../core/contracts/world.ts'

const ranks: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 }

/**
 * Writes JSON lines to stderr, with credentials masked, long texts shortened and terminal control characters
 * escaped. Writes are synchronous, so that a crash loses no lines.
 */
export class NodeLogger implements Logger {
  readonly #level: LogLevel
  #pino: pino.Logger | undefined

  /** Creates a logger that drops messages below `level`. Default: `'info'`. */
  constructor(level: LogLevel = 'info') {
    this.#level = level
  }

  /** Writes one JSON line, unless `level` is below the logger's level. */
  log(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    if (ranks[level] >= ranks[this.#level]) this.#write(level, loggedValue(message), loggedValue(fields))
  }

  #write(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>>): void {
    try {
      this.#pino ??= startPino(this.#level)
    } catch {
      writeWithoutPino(level, message, { ...fields, ...traceFields() })
      return
    }
    this.#pino[level]({ ...plainFields(fields), ...traceFields() }, message)
  }
}

/** Loading pino takes a file descriptor, and the first line may be about the lack of one. */
function writeWithoutPino(level: LogLevel, msg: string, fields: Readonly<Record<string, unknown>>): void {
  const head = { level: 20 + 10 * ranks[level], time: new Date().toISOString(), pid: process.pid }
  const flat = (name: string, value: unknown): unknown =>
    name !== '' && (typeof value === 'object' || typeof value === 'bigint') ? inspect(value) : value
  try {
    writeSync(2, `${visibleJson(JSON.stringify({ ...head, ...fields, msg }, flat))}\n`)
  } catch {
    // Standard error is full or closed, and there is nowhere else to report that.
  }
}

/** Loads pino with the first line, since most programs and commands never log one. */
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

/** The current trace's ids, under the names that OpenTelemetry uses in logs. */
export function traceFields(): { readonly trace_id?: string; readonly span_id?: string } {
  const place = currentTrace()
  return place === undefined ? {} : { trace_id: place.traceId, span_id: place.spanId }
}

/** Serializes each `Error`, which JSON would write as `{}`. */
function plainFields(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      isError(value) ? loadPino().stdSerializers.err(value) : value,
    ]),
  )
}
