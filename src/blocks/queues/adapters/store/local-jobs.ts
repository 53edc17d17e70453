import type { JobStore } from '../../../../core/contracts/job-store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import type { LocalStore } from '../../../../engines/local/local-store.ts'
import { maxAtomicJobs, checkedStep } from './checked-step.ts'
import { HostBackend, withinLimits } from './host-backend.ts'
import { SteadyClock } from './steady-clock.ts'
import { StepRunner } from './step-runner.ts'
import { type Evaluator, StoreJobs } from './store-jobs.ts'

/** Returns a function that opens the job store of an in-process engine. All handles share their commits. */
export function localJobs(store: LocalStore, world: World): () => JobStore {
  const backend = new HostBackend(store.host, world)
  const runner = new StepRunner(world, backend, new SteadyClock(world.clock))
  const evaluator: Evaluator = {
    atomicJobsMax: maxAtomicJobs,
    clock: runner.clock,
    run: (steps, options) => runner.run(withinLimits(steps.map(checkedStep), store.host), options),
    read: (evaluate, options) => backend.read(evaluate, options),
  }
  return () => new StoreJobs(store, world, evaluator)
}
