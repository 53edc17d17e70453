import type { Logger } from '../../../core/contracts/world.ts'

/** Where a program logs. With `open(url, { logs: true })` the lines can be searched in the console, by trace too. */
export interface ProgramLog extends Logger {
  /** Takes a line of another logger: `pino({}, althing.logs)`. */
  write(line: string): void
}

/** For a program whose lines stay with it. */
export function ownLog(logger: Logger): ProgramLog {
  return { log: (level, message, fields) => logger.log(level, message, fields), write: () => {} }
}
