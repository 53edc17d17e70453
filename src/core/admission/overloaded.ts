import { type AlthingError, refusal } from '../contracts/errors.ts'

/** Creates the error for a shed request. It has no stack trace, which would cost more than many answers. */
export function overloaded(place: string, retryAfterMs = 500): AlthingError {
  const { stackTraceLimit } = Error
  // Unlike an assignment, this does not throw under --frozen-intrinsics.
  Reflect.set(Error, 'stackTraceLimit', 0)
  const message = `overloaded (${place}): requests arrive faster than they are served; retry in ${retryAfterMs} ms`
  const error = refusal('overloaded', message, { place, retryAfterMs })
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return error
}
