import { crashReason } from '../../core/block/interrupted-work.ts'
import { writtenAt } from '../../core/block/key-operations.ts'
import type { Operation, Store, TxnReply } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { changeOperations, scheduleKey } from './cron-keys.ts'
import type { CronChange } from './cron-state.ts'
import type { CronDefinition } from './cron-types.ts'

/** Writes a schedule's change if its key still has `modRevision`, which is 0 for a new schedule. */
export async function writeChange(
  store: Store,
  name: string,
  change: CronChange,
  modRevision: number,
  more: readonly Operation[] = [],
): Promise<TxnReply> {
  return await store.txn({
    compare: [writtenAt(scheduleKey(name), modRevision)],
    then: [...changeOperations(name, change), ...more],
  })
}

/** Warns of the interrupted runs that will not be repeated. Call it once the change is stored. */
export function reportDroppedRuns({ logger }: World, name: string, { records, state }: CronChange): void {
  for (const { id, outcome } of records)
    if (outcome === 'interrupted' && ![...state.waiting, ...state.running].some((run) => run.id === id))
      logger.log('warn', 'a cron run was interrupted and will not be repeated', {
        name,
        run: id,
        reason: whyDropped(state.definition),
        advice: 'run it with althing cron replay',
      })
}

function whyDropped({ delivery, backoff, attemptsMax }: CronDefinition): string {
  if (delivery === 'at-most-once') return "the schedule has delivery: 'at-most-once'"
  return backoff === undefined ? crashReason('this run', attemptsMax) : 'it has used up its attempts'
}
