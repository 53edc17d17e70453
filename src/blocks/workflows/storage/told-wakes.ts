import { decorated } from '../../../core/base/decorated.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { RunCommit, RunStore } from './run-store.ts'

/** In a serverless client, a commit that adds a job tells the `wake` hook before it resolves. */
export function tellingOfWakes({ shifts }: World, runs: RunStore): RunStore {
  if (shifts === undefined) return runs
  const told = async <Outcome>({ wake }: RunCommit, writing: Promise<Outcome>): Promise<Outcome> => {
    const outcome = await writing
    if (outcome !== true || wake === undefined) return outcome
    shifts.due(wake.delayMs ?? 0, wake.queue)
    await shifts.tell()
    return outcome
  }
  return decorated(runs, {
    commit: (commit, options) => told(commit, runs.commit(commit, options)),
    advance: (job, commit) => told(commit, runs.advance(job, commit)),
  })
}
