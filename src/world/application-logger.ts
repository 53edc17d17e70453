import { isError } from '../core/base/any-realm.ts'
import { errorText } from '../core/base/error-text.ts'
import { loggedValue } from '../core/base/masking.ts'
import { invalidArgument } from '../core/contracts/errors.ts'
import { warnOnce } from '../core/contracts/known-options.ts'
import { thrownIn } from '../core/contracts/log-user-error.ts'
import type { Logger, LogLevel } from '../core/contracts/world.ts'

type Write = (first: unknown, second: unknown) => unknown

/** pino, winston, `console`, NestJS's `Logger`, or an object with `log(level, message, fields)`. */
export type ApplicationLogger = Logger | Record<'warn' | 'error', (message: string, fields: never) => unknown>

/** Wraps the application's logger. It forwards all but `debug` lines, masked, with any `Error` as the field `err`. */
export function applicationLogger(given: ApplicationLogger): Logger & { readonly given: ApplicationLogger } {
  const write = writerOf(Object(given) as object)
  const failed = (error: unknown): void =>
    warnOnce(
      'ALTHING_LOGGER',
      '',
      `the logger passed to open() threw, so a line was lost: ${loggedValue(errorText(error))}`,
    )
  return {
    given,
    log(level, message, fields = {}) {
      if (level === 'debug') return
      try {
        const failure = thrownIn.get(fields)
        const all = failure ? { ...fields, err: errorOf(failure.thrown, fields) } : fields
        Promise.resolve(write(level, loggedValue(message), loggedValue(all))).catch(failed)
      } catch (error) {
        failed(error)
      }
    },
  }
}

function writerOf(
  logger: Partial<Record<LogLevel | 'log' | 'child', Write>>,
): (...line: Parameters<Logger['log']>) => unknown {
  if (typeof logger.warn === 'function' && typeof logger.error === 'function')
    // pino takes the fields first. NestJS calls its level info `log`.
    return logger.child !== undefined && logger.log === undefined
      ? (level, message, fields) => logger[level]?.(fields, message)
      : (level, message, fields) => (logger[level] ?? logger.log)?.call(logger, message, fields)
  if (typeof logger.log === 'function') return (...line) => (logger as Logger).log(...line)
  throw invalidArgument(
    'logger',
    logger.valueOf(),
    'pino, winston, console, or an object with log(level, message, fields)',
  )
}

/** Error trackers need an `Error`, also for a thrown string or a failure in another process. */
function errorOf(thrown: unknown, fields: Readonly<Record<string, unknown>>): Error {
  if (isError(thrown)) return thrown
  const error = new Error(String(fields['error']), { cause: thrown })
  return Object.assign(error, { stack: fields['stack'] ?? error.stack })
}
