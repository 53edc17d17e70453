import { asAlthingError, withOutcome } from '../../core/contracts/errors.ts'
import type { ReplicatedGroup } from '../replication/replicated-group.ts'
import type { Callback } from '../store/group-copy.ts'

/** Runs `work` once this replica has applied all earlier commits. Errors of the wait or the work go to `done`. */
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
