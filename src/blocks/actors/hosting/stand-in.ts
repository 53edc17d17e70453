import { hasOtherHost } from '../directory.ts'
import type { ShutdownBudget } from '../../../core/block/shutdown-budget.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { pollUntil } from '../../../core/contracts/waiting.ts'
import type { ActorParts } from '../actor-parts.ts'
import type { Caller } from '../calling/caller.ts'
import type { Host } from './host.ts'

// Runs after a host has drained during a shutdown. Jobs and other actors that this process is finishing may still
// call its actors. If no other host is left, this starts a temporary one for them. Otherwise they would wait out the
// grace period and be aborted.
export async function standIn(
  { world, kind }: ActorParts,
  caller: Caller,
  budget: ShutdownBudget,
  start: () => Promise<Host>,
): Promise<void> {
  const isNeeded = (): boolean => budget.isInUse && !caller.ending.aborted
  const until = (condition: () => boolean) =>
    pollUntil(world, () => !isNeeded() || condition(), { everyMs: 20, timeoutMs: Infinity })
  for (;;) {
    await until(() => caller.isStranded)
    if (!isNeeded()) return
    try {
      const host = await start()
      // Two processes may both start one. A random delay keeps them from both giving way at the same moment.
      const earliestMs = world.clock.monotonicMs() + 1_000 * (1 + world.random.float())
      await until(() => world.clock.monotonicMs() >= earliestMs && hasOtherHost(caller.view, host.silo?.id))
      await host.drain(budget)
    } catch (error) {
      if (isNeeded())
        reportFailure(world, 'could not host actors for the calls made during a shutdown', error, {
          actors: kind.name,
        })
      return
    }
  }
}
