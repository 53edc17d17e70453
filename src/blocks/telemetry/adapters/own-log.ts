import type { Logger } from '../../../core/contracts/world.ts'

/** The application's logger. With `open(url, { logs: true })`, its lines are searchable in the console. */
export interface ProgramLog extends Logger {
  /** Accepts a line from another logger, as in `pino({}, althing.logs)`. */
  write(line: string): void
}

/** The {@link ProgramLog} of a program that does not export its logs. It only writes to `logger`. */
export function ownLog(logger: Logger): ProgramLog {
  return { log: (level, message, fields) => logger.log(level, message, fields), write: () => {} }
}
