import type { Timer, World } from '../../core/contracts/world.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { type LockEntry } from './lock-entry.ts'

/** The write is delayed by this long, so that short holds of a busy lock never pay for it. */
const announceAfterMs = 100

/**
 * Stores when a former waiter got its lock, for `explain`. The lock itself is held without this write. A holder that
 * did not have to wait needs none. `entry` is called at the time of the write.
 */
export function announceLater(world: World, hold: ExclusiveHold, entry: () => LockEntry): Timer | undefined {
  if (entry().heldSinceMs === undefined) return undefined
  return world.timers.after(announceAfterMs, () => void announce(world, hold, entry()))
}

async function announce(world: World, hold: ExclusiveHold, entry: LockEntry): Promise<void> {
  if (!hold.isHeld) return
  try {
    await hold.setValue(JSON.stringify(entry))
  } catch (error) {
    world.logger.log(
      'debug',
      'could not record when a lock was acquired; the lock is held, but `althing locks` does not show since when',
      { error: String(error) },
    )
  }
}
