import type { LogLevel } from '../../../core/contracts/world.ts'
import { CollectedLogger } from '../logs/collected-logger.ts'
import type { LogLine } from '../logs/log-line.ts'
import { writtenLine } from '../logs/written-line.ts'
import { toOtlpLogs } from '../otlp/otlp-logs.ts'
import { logs } from '../otlp/otlp-messages.ts'
import type { Origin } from '../otlp/otlp-resource.ts'
import { Outgoing, type OutgoingOptions } from './outgoing.ts'
import type { ProgramLog } from './own-log.ts'

/** Sends an application's log lines to its Althing cluster, and to an OpenTelemetry backend if there is one. */
export class ProgramLogs implements ProgramLog {
  readonly #options: OutgoingOptions
  readonly #origin: Origin
  readonly #outgoing: Outgoing<LogLine>
  readonly #logger: CollectedLogger

  /** Throws `invalid-argument` if the backend's URL is invalid. */
  constructor(options: OutgoingOptions, { service, instance }: Origin) {
    this.#options = options
    this.#origin = { service, instance }
    this.#outgoing = new Outgoing(options, 'logs', (lines) => logs.encode(toOtlpLogs(lines)))
    this.#logger = new CollectedLogger(options.world, this.#origin, (line) => this.#outgoing.add([line]))
  }

  /** Writes a log line with optional structured fields. */
  log(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void {
    this.#logger.log(level, message, fields)
  }

  /** Accepts a line from another logger, as in `pino({}, althing.logs)`. */
  write(line: string): void {
    this.#outgoing.add([writtenLine(line, this.#origin, this.#options.world.clock.wallMs())])
  }

  /** Flushes the buffered log lines. */
  close(): Promise<void> {
    return this.#outgoing.close()
  }
}
