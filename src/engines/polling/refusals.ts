import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { compacted, futureRevision } from '../../core/model/key-space.ts'
import { leaseNotFound } from '../../core/model/txn.ts'

/** What the server refuses, by the name that it gives it. Nothing has been changed. */
export function refusalError(name: string, first = 0, second = 0): AlthingError {
  switch (name) {
    case 'lease-not-found':
      return leaseNotFound(first)
    case 'compacted':
      return compacted(first, second)
    case 'future-revision':
      return futureRevision(first, second)
    case 'too-large':
      return refusal(
        'too-large',
        `the previous values that this transaction would return exceed ${first} bytes: ask for fewer, or delete a smaller range`,
        { limit: first },
      )
    default:
      return refusal('internal', `the server rejected the request for an unknown reason: ${name}`)
  }
}
