import { errorText } from '../../../core/base/error-text.ts'
import { exactJson } from '../../../core/base/exact-json.ts'
import { failureText } from '../../../core/base/failure-text.ts'

const maxShownChars = 200

/** What a job's function threw, with the record or key that it was given. The stack stays that of the user's code. */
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
    // The function may have changed it.
    return `(${errorText(error)})`
  }
}

/** Other products take what these functions return. Here the job would succeed with no results. */
export function notEmitted(name: 'map' | 'reduce' | 'reduceStream'): Error {
  const parameters = name === 'map' ? 'item, emit' : 'key, values, emit'
  return new Error(
    `${name} returned a value, but only emitted ones count: write ${name}(${parameters}) and call emit`,
  )
}
