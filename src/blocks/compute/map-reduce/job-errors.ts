import { errorText } from '../../../core/base/error-text.ts'
import { exactJson } from '../../../core/base/exact-json.ts'
import { failureText } from '../../../core/base/failure-text.ts'

const maxShownChars = 200

/** Wraps an error of a job's function with the record or key that caused it. Keeps the stack of the user's code. */
export function thrownAt(place: string, thrown: unknown): Error {
  const error = new Error(`${place}: ${failureText(thrown)}`)
  if (thrown instanceof Error) error.stack = thrown.stack
  return error
}

export function shown(value: unknown): string {
  try {
    const text = exactJson(value, 'store')
    return text.length > maxShownChars ? `${text.slice(0, maxShownChars)}...` : text
  } catch (error) {
    // The job's function may have changed the value into one that cannot be written as JSON.
    return `(${errorText(error)})`
  }
}

/** The error for a function that returns its results, as in other products. Here the job would yield nothing. */
export function notEmitted(name: 'map' | 'reduce' | 'reduceStream'): Error {
  const parameters = name === 'map' ? 'item, emit' : 'key, values, emit'
  return new Error(
    `${name} returned a value, but only emitted ones count: write ${name}(${parameters}) and call emit`,
  )
}
