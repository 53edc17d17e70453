import type { Logger } from '../../../core/contracts/world.ts'

/** The application's logger. With `open(url, { logs: true })`, its lines are searchable in the console. */
export interface ProgramLog extends Logger {
  /** Accepts a line from another logger, as in `pino({}, althing.logs)`. */
  write(line: string): void
}

/** For a program whose lines stay with it. */
export function ownLog(logger: Logger): ProgramLog {
  return { log: (level, message, fields) => logger.log(level, message, fields), write: () => {} }
}
