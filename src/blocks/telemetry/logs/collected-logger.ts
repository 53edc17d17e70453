import { currentTrace } from '../../../core/contracts/tracing.ts'
import type { Logger, LogLevel, World } from '../../../core/contracts/world.ts'
import { bounded, plainFields, textOf } from '../../../core/metrics/plain-fields.ts'
import type { LogLine } from './log-line.ts'

/** Writes each line to the world's logger, and also passes it to `keep` for export. `debug` lines are not kept. */
export class CollectedLogger implements Logger {
  readonly #world: Pick<World, 'clock' | 'logger'>
  readonly #origin: Pick<LogLine, 'service' | 'instance'>
  readonly #keep: (line: LogLine) => void

  constructor(
    world: Pick<World, 'clock' | 'logger'>,
    origin: Pick<LogLine, 'service' | 'instance'>,
    keep: (line: LogLine) => void,
  ) {
    this.#world = world
    this.#origin = origin
    this.#keep = keep
  }

  log(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    const { clock, logger } = this.#world
    logger.log(level, message, fields)
    if (level === 'debug') return
    const trace = currentTrace()
    this.#keep({
      atMs: clock.wallMs(),
      level,
      message: bounded(textOf(message)),
      ...this.#origin,
      fields: plainFields(fields),
      ...(trace === undefined ? {} : { traceId: trace.traceId, spanId: trace.spanId }),
    })
  }
}
