import { type AlthingError, asAlthingError, isAlthingError } from '../core/contracts/errors.ts'

/** Has `translate` say what an error of a client library means. An Althing error stays as it is, and a defect on this side says nothing of the server. */
export function translatedError(error: unknown, translate: (error: unknown) => AlthingError): AlthingError {
  const isOwn = isAlthingError(error) || error instanceof TypeError || error instanceof RangeError
  return isOwn ? asAlthingError(error) : translate(error)
}
