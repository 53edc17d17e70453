import { recordIn } from '../../../core/block/key-operations.ts'
import { stuckAfterMs } from '../../../core/block/stuck-work.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Timers, World } from '../../../core/contracts/world.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import type { WorkloadStage } from '../../../testing/recipe-simulation/workload.ts'
import { keys } from '../../workflows/adapters/keys/run-keys.ts'
import type { Workflow } from '../../workflows/api/workflow.ts'
import type { RunRecord } from '../../workflows/model/run-record.ts'
import type { TransactionService } from '../transaction-service.ts'

const stepMs = 420_000
const speedUp = 200

/** A simulation lasts seconds. In this world, the timers of five minutes or more fit into it. */
export function hurried(world: World): World {
  const { timers } = world
  const after: Timers['after'] = (ms, ...rest) =>
    timers.after(ms >= stuckAfterMs && ms <= stepMs ? ms / speedUp : ms, ...rest)
  const others = { immediate: timers.immediate.bind(timers), upkeep: timers.upkeep?.bind(timers) }
  return { ...world, timers: { ...others, after } }
}

/** A step of seven minutes, which has no limit and never throws. Only an interruption may make it run again. */
export function defineSlowStep(service: TransactionService, user: User, stage: WorkloadStage): Workflow {
  return service.open('newsletter', (workflow) =>
    workflow.step('send', async ({ signal }) => {
      const [kv] = stage.log.model.range({ key: `${keys.open}newsletter/${workflow.id}` }).kvs
      const error = kv && recordIn<RunRecord>(kv).steps[0]?.error
      if (error !== undefined && !isCrash(error))
        user.observations.violated('slow-work-runs-once', `a slow step without a limit has failed: ${error}`)
      await pause(hurried(user.world), stepMs, signal)
    }),
  )
}

/** Faults can kill so many workers in a row that a harmless step is taken for the cause. */
export function isCrash(reason = ''): boolean {
  return reason.includes('its process died')
}
