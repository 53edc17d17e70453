import type { Plain } from '../operating/operator-calls.ts'

/** Returns the fields of an admin operation's reply, or none if it is not an object. The caller validates them. */
export function answerFields(answer: Plain): Readonly<Record<string, unknown>> {
  if (typeof answer !== 'object' || answer === null || Array.isArray(answer)) return {}
  return answer as Readonly<Record<string, unknown>>
}
