import { detached } from '../base/async-context.ts'
import { failureText } from '../base/failure-text.ts'
import { loggedText } from '../base/masking.ts'
import type { LogLevel, World } from './world.ts'
import { inTraceOfFailure } from './tracing.ts'

const maxCauses = 3
const maxTextChars = 4_000

/** `final`: the work is not retried. It is logged as an error. */
export type FailureLevel = LogLevel | 'final'

/** The thrown value behind a log line's fields. Kept out of them, since only the application's logger may get it. */
export const thrownIn = new WeakMap<object, { readonly thrown: unknown }>()

/** Logs what a user's function threw. `subject` names its work, such as the queue and job id, never the payload. */
export function logUserError(
  world: Pick<World, 'logger' | 'isSimulated'>,
  level: FailureLevel,
  message: string,
  thrown: unknown,
  subject: Readonly<Record<string, unknown>>,
): void {
  // Stacks hold paths, and a seed must print the same report in every folder.
  const stack = world.isSimulated === true ? '' : stacksOf(thrown).join('\ncaused by: ')
  const fields = { ...subject, error: loggedFailure(thrown), ...(stack !== '' && { stack }) }
  thrownIn.set(fields, { thrown })
  inTraceOfFailure(thrown, () => world.logger.log(level === 'final' ? 'error' : level, message, fields))
}

/** The message and causes of a failure, masked and short enough for a log line. */
export function loggedFailure(thrown: unknown): string {
  return loggedText(failureText(thrown), maxTextChars)
}

/** Calls a user's listener in no caller's context. `failed` gets what it throws or rejects with. */
export function callListener(listener: () => unknown, failed: (thrown: unknown) => void): void {
  try {
    const result = detached(listener)
    if (result instanceof Promise) result.catch(failed)
  } catch (thrown) {
    failed(thrown)
  }
}

/** Whether the function threw only because its signal fired. */
export function isAbortOf(signal: AbortSignal, thrown: unknown): boolean {
  return signal.aborted && [thrown, (Object(thrown) as Partial<Error>).cause].includes(signal.reason)
}

/** Returns the stacks of an error and its causes. It avoids `instanceof`, which fails across realms. */
function stacksOf(thrown: unknown, depth = 0): string[] {
  const { stack, cause } = Object(thrown) as Partial<Error>
  if (typeof stack !== 'string' || depth > maxCauses) return []
  return [loggedText(stack, maxTextChars), ...stacksOf(cause, depth + 1)]
}
