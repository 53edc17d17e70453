import { isError } from '../base/any-realm.ts'
import { type ErrorJson, errorFromJson } from '../contracts/errors.ts'
import { reportedFailureOf } from './error-body.ts'

/** An error as JSON: its name, message and cause, and own fields such as `code` or `status`. */
export type StoredError = Readonly<Record<string, unknown>>

const maxCauses = 3
const maxFields = 16
const maxChars = 1_000
const maxFieldChars = 2_000

/** The errors of Stripe and OpenAI all have the name `Error`. */
export function classNameOf(error: object): unknown {
  const { name } = error as Partial<Error>
  return (name === 'Error' && error.constructor?.name) || name
}

/** The AI SDK calls it `lastError`, and Stripe `detail`. */
export function causeOf(error: object): unknown {
  const { cause, lastError, detail } = error as Readonly<Record<string, unknown>>
  return cause ?? lastError ?? (isError(detail) ? detail : undefined)
}

/** Leaves out objects other than `details`: those of HTTP clients hold whole requests, with their credentials. */
export function storedError(thrown: unknown, depth = 0): StoredError {
  if (typeof thrown !== 'object' || thrown === null) return { message: String(thrown).slice(0, maxChars) }
  const stored: Record<string, unknown> = {}
  const found = foundIn(thrown)
  const own = Object.keys(thrown).slice(0, maxFields)
  const names = new Set(['name', 'message', 'code', 'cause', ...Object.keys(found), ...own])
  let room = maxFieldChars
  for (const name of names) {
    try {
      const value: unknown = found[name] ?? Reflect.get(thrown, name)
      if (value === undefined || name === 'stack') continue
      if (name === 'cause') {
        if (depth < maxCauses) stored[name] = storedError(value, depth + 1)
      } else if (name === 'details' || ['string', 'number', 'boolean'].includes(typeof value)) {
        const text = JSON.stringify(typeof value === 'string' ? value.slice(0, maxChars) : value)
        if (name.length + text.length > room) continue
        room -= name.length + text.length
        stored[name] = JSON.parse(text)
      }
    } catch {
      // A getter that throws, or circular details, cost only that field.
    }
  }
  return stored
}

function foundIn(thrown: object): StoredError {
  try {
    return { name: classNameOf(thrown), cause: causeOf(thrown), ...reportedFailureOf(thrown) }
  } catch {
    return {}
  }
}

/** The first run gets its errors from here too, so a replay cannot differ from it. */
export function revivedError(stored: StoredError): Error {
  const { message, cause, ...fields } = structuredClone(stored)
  const text = typeof message === 'string' ? message : ''
  const error =
    fields['name'] === 'AlthingError'
      ? errorFromJson({ ...fields, message: text } as unknown as ErrorJson)
      : Object.assign(new Error(text), fields)
  if (cause !== undefined) error.cause = revivedError(cause as StoredError)
  return error
}
