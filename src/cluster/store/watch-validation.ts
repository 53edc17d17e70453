import { type AlthingError, asAlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { WatchRequest } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { validateKeyRange } from '../../core/model/validate.ts'

/** Throws `invalid-argument` or `too-large` for an invalid watch request. */
export function validateWatch(request: WatchRequest): void {
  validateKeyRange(request, 'watch')
  const { fromRevision, progressMs } = request
  if (fromRevision !== undefined) wholeNumber('fromRevision', fromRevision, 1)
  if (progressMs !== undefined && !(Number.isFinite(progressMs) && progressMs > 0)) {
    throw invalidArgument('progressMs', progressMs, 'a positive number of milliseconds')
  }
}

/** Returns the validation error, if any. `Store.watch` never throws, so the watch ends with it instead. */
export function problemOfWatch(request: WatchRequest): AlthingError | undefined {
  try {
    validateWatch(request)
    return undefined
  } catch (error) {
    return asAlthingError(error)
  }
}
