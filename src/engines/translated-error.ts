import { type AlthingError, asAlthingError, isAlthingError } from '../core/contracts/errors.ts'

/** Translates a client library's error. Our own errors and programming mistakes say nothing about the server. */
export function translatedError(error: unknown, translate: (error: unknown) => AlthingError): AlthingError {
  const isOwn = isAlthingError(error) || error instanceof TypeError || error instanceof RangeError
  return isOwn ? asAlthingError(error) : translate(error)
}
