import { inspect } from 'node:util'
import { isError } from './any-realm.ts'

const maxDepth = 3

/** Describes what a user's function threw, with its causes: `fetch failed` alone helps nobody. */
export function failureText(thrown: unknown, depth = 0): string {
  if (typeof thrown !== 'object' || thrown === null) return String(thrown)
  const { message, cause, errors } = thrown as Partial<AggregateError>
  if (typeof message !== 'string') return inspect(thrown, { depth: 0, breakLength: Infinity })
  const causes = [cause, errors].flat().filter((each) => isError(each) && depth < maxDepth)
  const causeTexts = causes
    .map((each) => failureText(each, depth + 1))
    .filter((text) => !message.includes(text))
  return [message, causeTexts.join('; ')].filter(Boolean).join(': ')
}
