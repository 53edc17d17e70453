import type { Timer, World } from '../../core/contracts/world.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { type LockEntry } from './lock-entry.ts'

/** The write is delayed by this long, so that short holds of a busy lock never pay for it. */
const announceAfterMs = 100

/** Stores when a former waiter got its lock, for `explain`. The lock itself is held without this write. */
export class Announcement {
  readonly #timer: Timer | undefined

  /** Does nothing for a holder that did not have to wait. `entry` is called at the time of the write. */
  constructor(world: World, hold: ExclusiveHold, entry: () => LockEntry) {
    if (entry().heldSinceMs === undefined) return
    this.#timer = world.timers.after(announceAfterMs, () => void announce(world, hold, entry()))
  }

  cancel(): void {
    this.#timer?.cancel()
  }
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
