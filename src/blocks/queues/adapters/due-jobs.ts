import { nameOfSegment } from '../../../core/block/names.ts'
import type { JobChange, JobCommand, JobStep, JobStepReply } from '../../../core/contracts/job-store.ts'
import type { World } from '../../../core/contracts/world.ts'

/** Reports the jobs that these committed steps have made due to the `wake` hook of a serverless client. */
export function noteDueJobs(world: World, steps: readonly JobStep[], replies: readonly JobStepReply[]): void {
  const nowMs = world.clock.wallMs()
  for (const [i, { commands }] of steps.entries())
    for (const command of replies[i]?.refused === undefined ? commands : []) {
      const delayMs = delayMsOf(command, nowMs)
      if (delayMs < Infinity) world.shifts?.due(delayMs, nameOfSegment(command.queue))
    }
}

function delayMsOf(command: JobCommand, nowMs: number): number {
  const sooner = (soonestMs: number, { state, delayMs, atMs = nowMs }: Omit<JobChange, 'id'>): number => {
    if (state === 'delayed') return Math.min(soonestMs, delayMs ?? atMs - nowMs)
    return state === 'waiting' ? Math.min(soonestMs, 0) : soonestMs
  }
  // A blocked job counts as due, because a worker must find out whether its dependencies have ended already.
  if (command.type === 'add')
    return command.jobs.reduce(
      (ms, job) => sooner(ms, (job.state ?? 'blocked') === 'blocked' ? { state: 'waiting' } : job),
      Infinity,
    )
  // Changes that end a delivery are skipped: they come from a call of `work()`, which reports the work that it leaves.
  if (command.type === 'change')
    return command.changes.filter(({ ifDelivery }) => ifDelivery === undefined).reduce(sooner, Infinity)
  return command.type === 'configure' && (command.isPaused === false || command.holdMs === 0) ? 0 : Infinity
}
