import { decorated } from '../../../core/base/decorated.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Wake } from './run-jobs.ts'
import type { RunStore } from './run-store.ts'

/** Wraps a serverless client's store, so that a commit that adds a job calls the `wake` hook before it resolves. */
export function tellingOfWakes({ shifts }: World, runs: RunStore): RunStore {
  if (shifts === undefined) return runs
  const withWakeHook = async <Outcome>(
    wake: Partial<Wake> | undefined,
    writing: Promise<Outcome>,
  ): Promise<Outcome> => {
    const outcome = await writing
    if (outcome !== true || wake === undefined) return outcome
    shifts.due(wake.delayMs ?? 0, wake.queue)
    await shifts.tell()
    return outcome
  }
  return decorated(runs, {
    commit: (commit, options) => {
      // A run that is ended from outside may leave a turn to pass on, or an `onEnd` hook to call.
      const isEnd = commit.changes?.some((change) => change.do === 'end') === true
      return withWakeHook(commit.wake ?? (isEnd ? {} : undefined), runs.commit(commit, options))
    },
    advance: (job, commit) => withWakeHook(commit.wake, runs.advance(job, commit)),
  })
}
