// A schedule is a repeating job of the workflow's queue. Each of its jobs carries the same record, and starts one run from it.
import { digestOf } from '../../../core/block/digest.ts'
import type { RepeatedStart } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { derivedIdentity, pathOf } from '../model/run-record.ts'
import { newTurn, startingAt } from '../commits/run-start.ts'
import { storeStagedStart } from './staged-start.ts'

/** The run takes the id of the job. A redelivery derives the same nonce, so it finds the receipt of the first. */
export async function storeRepeatedStart(
  parts: RunParts,
  { repeats: name, each }: RepeatedStart,
  id: string,
): Promise<void> {
  const { world } = parts
  const record = {
    ...startingAt(each, world.clock.wallMs()),
    ...newTurn(world, each.turn?.key),
    // `workflow.now()` starts here, so a late run knows its period.
    run: { number: 1, atMs: Number(id.slice(id.lastIndexOf('@') + 1)) },
    isScheduled: true as const,
    ...derivedIdentity(digestOf([each.nonce, id]).slice(0, each.nonce.length), each.nonce),
  }
  await storeStagedStart(parts, { path: pathOf(name, id), record })
}
