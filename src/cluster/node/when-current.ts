import { asAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import type { ReplicatedGroup } from '../replication/replicated-group.ts'
import type { Callback } from '../store/group-copy.ts'

/** Does the work once this copy has all that its group decided before the call. `done` is told why that cannot be known, or what the work throws. */
export function whenCurrent(group: ReplicatedGroup, done: Callback<unknown>, work: () => void): void {
  group.readBarrier((error) => {
    try {
      if (error !== undefined) throw withOutcome(error, 'none')
      work()
    } catch (cause) {
      done(asAlthingError(cause), undefined)
    }
  })
}
