import { recordIn } from '../../../core/block/key-operations.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Timers, World } from '../../../core/contracts/world.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import type { WorkloadStage } from '../../../testing/recipe-simulation/workload.ts'
import { keys } from '../../workflows/adapters/keys/run-keys.ts'
import type { Workflow } from '../../workflows/api/workflow.ts'
import type { TransactionService } from '../transaction-service.ts'
import type { FlatRun } from '../../workflows/model/flat-run.ts'

const stepMs = 420_000
const speedUp = 200

/** Speeds up the timers of five to seven minutes, so that they fire within a simulation that lasts seconds. */
export function hurried(world: World): World {
  const { timers } = world
  const after: Timers['after'] = (ms, ...rest) =>
    timers.after(ms >= stuckAfterMs && ms <= stepMs ? ms / speedUp : ms, ...rest)
  const others = { immediate: timers.immediate.bind(timers), upkeep: timers.upkeep?.bind(timers) }
  return { ...world, timers: { ...others, after } }
}

/** A workflow with one step of seven minutes, which has no timeout. Only an interruption may make it run again. */
export function defineSlowStep(service: TransactionService, user: User, stage: WorkloadStage): Workflow {
  return service.open('newsletter', (workflow) =>
    workflow.step('send', async ({ signal }) => {
      const [kv] = stage.log.model.range({ key: `${keys.open}newsletter/${workflow.id}` }).kvs
      const error = kv && recordIn<FlatRun>(kv).steps[0]?.error
      if (error !== undefined && !isCrash(error))
        user.violated('slow-work-runs-once', `a slow step without a limit has failed: ${error}`)
      await pause(hurried(user.world), stepMs, signal)
    }),
  )
}

/** Whether a run was parked for crashes. Faults can kill so many workers in a row that a harmless step is blamed. */
export function isCrash(reason = ''): boolean {
  return reason.includes('its process died')
}
