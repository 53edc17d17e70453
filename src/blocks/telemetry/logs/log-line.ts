import type { AttributeValue } from '../../../core/contracts/tracing.ts'
import type { LogLevel } from '../../../core/contracts/world.ts'

/** One line of a log, as it is kept, sent and shown. Plain JSON. */
export interface LogLine {
  /** Milliseconds since 1970. */
  readonly atMs: number
  readonly level: LogLevel
  readonly message: string
  /** The program, and which of its processes. */
  readonly service: string
  readonly instance: string
  readonly fields: Readonly<Record<string, AttributeValue>>
  /** The trace and span during which the line was written. */
  readonly traceId?: string
  readonly spanId?: string
}
