import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { compacted, futureRevision } from '../../core/model/key-space.ts'
import { leaseNotFound, previousTooLarge } from '../../core/model/txn.ts'

/** Converts a refusal from the server's functions to an error. A refused command has changed nothing. */
export function refusalError(name: string, first = 0, second = 0): AlthingError {
  switch (name) {
    case 'lease-not-found':
      return leaseNotFound(first)
    case 'compacted':
      return compacted(first, second)
    case 'future-revision':
      return futureRevision(first, second)
    case 'too-large':
      return previousTooLarge(first)
    default:
      return refusal('internal', `the server rejected the request for an unknown reason: ${name}`)
  }
}
