import { isAsRead } from '../../core/block/key-operations.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Operation } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { ExclusiveHold } from '../../core/block/exclusive-hold.ts'
import { fencedTxn } from '../../core/block/fencing.ts'
import { changeOperations, decodeState, runKey, scheduleKey } from './cron-keys.ts'
import { CronChange, type CronEnd } from './cron-state.ts'
import type { CronActive } from './cron-types.ts'
import { reportDroppedRuns } from './write-change.ts'

export interface RecordEndOptions extends StoreParts {
  readonly name: string
  readonly active: CronActive
  readonly hold: ExclusiveHold
  readonly end: CronEnd
}

const retryMs = 200

/**
 * Stores how a cron run ended and releases its key, in one fenced transaction. It retries while the run's lease
 * holds. If the lease is lost it does nothing, since other instances record the run as interrupted.
 */
export async function recordEnd(options: RecordEndOptions): Promise<void> {
  const { world, hold } = options
  if (!hold.isHeld) return
  for (;;) {
    try {
      if (await recordOnce(options)) return
    } catch (error) {
      // An earlier attempt may have been applied after all.
      if (isAlthingError(error, 'stale-token')) return
      const isOver = world.clock.monotonicMs() + retryMs > hold.validUntilMs()
      if (isOver || !isAlthingError(error) || !(error.retryable || error.code === 'no-space')) throw error
      await pause(world, retryMs)
    }
  }
}

/** Returns false if another writer changed the state meanwhile. */
async function recordOnce({ store, world, name, active, hold, end }: RecordEndOptions): Promise<boolean> {
  const key = scheduleKey(name)
  const { kvs } = await store.range({ key })
  const kv = kvs[0]
  // The schedule was removed meanwhile, so there is nothing to record.
  if (kv === undefined) return true
  const change = new CronChange(decodeState(kv))
  if (!change.finish(active, end)) return true
  const compare = [isAsRead(key, kv)]
  const then: Operation[] = [...changeOperations(name, change), { op: 'delete', key: runKey(name, active) }]
  // An earlier attempt with an unknown outcome may already have ended the local hold.
  const isStored = hold.isHeld
    ? await hold.handOver(then, compare)
    : (await fencedTxn(store, hold.fence, { compare, then })).succeeded
  if (isStored) reportDroppedRuns(world, name, change)
  return isStored
}
