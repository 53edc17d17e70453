import { asAlthingError } from '../../core/contracts/errors.ts'
import { type Attempt, unary } from './calls.ts'
import type { Endpoint } from './endpoint.ts'
import { methods } from './messages.ts'
import { assumedWhenHidden, parseServerVersion, type ServerVersion } from './server-version.ts'

/** A member that answers, and its version. */
export interface Met {
  readonly endpoint: Endpoint
  readonly version: ServerVersion
}

/** Asks a member for its version. Fails with `incompatible-peer` if it is too old. */
export const meet: Attempt<Met> = (endpoint, headers, done) =>
  unary(methods.status, {})(endpoint, headers, (error, status) => {
    if (status === undefined) {
      if (error?.code === 'permission-denied') done(undefined, { endpoint, version: assumedWhenHidden })
      else done(error)
      return
    }
    try {
      done(undefined, { endpoint, version: parseServerVersion(status.version) })
    } catch (problem) {
      done(asAlthingError(problem))
    }
  })
