import { maskedText } from '../core/base/masking.ts'
import { visibleJson } from '../core/base/visible-text.ts'
import { AlthingError, asAlthingError } from '../core/contracts/errors.ts'
import { fileReason } from '../world/system-errors.ts'
import { textLines } from '../core/base/text-lines.ts'

/** Prints a command's failure to stderr, and returns the exit code: 2 for wrong usage, and otherwise 1. */
export function reportFailure(error: unknown, asJson: boolean): number {
  const failure = asAlthingError(
    isSystemError(error) ? new Error(fileReason(error), { cause: error }) : error,
  )
  if (asJson) process.stderr.write(failureJson(failure))
  else process.stderr.write(failureText(failure))
  return failure.code === 'invalid-argument' ? 2 : 1
}

/** Whether a system call failed, such as one on a file that the command uses. */
function isSystemError(error: unknown): boolean {
  return error instanceof Error && 'syscall' in error
}

function failureJson(error: AlthingError): string {
  return `${visibleJson(JSON.stringify({ error }))}\n`
}

export function failureText({ code, message }: AlthingError): string {
  const text = textLines([`althing: ${message} [${code}]`])
  // The node cannot know how its caller supplies credentials, so the command adds that hint.
  return code === 'unauthenticated'
    ? `${text}Sign in with ALTHING_TOKEN, or with ALTHING_USER and ALTHING_PASSWORD. For PostgreSQL and Redis, put the login in the URL.\n`
    : text
}

/** Formats one of commander's usage errors like every other failure. */
export function usageFailure(text: string, asJson: boolean): string {
  const message = maskedText(text)
    .replace(/^error: /, '')
    .trim()
    .replaceAll('\n', ' ')
    // Commander would suggest the nearest spelling, `--dns-insecure`, which opens another port.
    .replace(
      /^unknown option '--door-(cert|key|insecure)\b[^']*'.*/,
      "unknown option '--door-$1' (Did you mean --endpoint-$1?)",
    )
  if (asJson) return failureJson(new AlthingError('invalid-argument', message))
  return textLines([
    `althing: ${message} [invalid-argument]`,
    'See althing --help, or althing COMMAND --help.',
  ])
}
