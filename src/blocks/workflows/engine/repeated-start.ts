// A schedule is a repeating job of the workflow's queue. Each job starts one run from the record it carries.
import { digestOf } from '../../../core/block/digest.ts'
import type { RepeatedStart } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { derivedIdentity, pathOf, updated } from '../model/run-record.ts'
import { newTurn, startingAt } from '../commits/run-start.ts'
import { storeStagedStart } from './staged-start.ts'
import { fromFlatRun } from '../model/flat-run.ts'

/** The run takes the job's id. A redelivery derives the same nonce, so it finds the receipt of the first delivery. */
export async function storeRepeatedStart(
  parts: RunParts,
  { repeats: name, each }: RepeatedStart,
  id: string,
): Promise<void> {
  const { world } = parts
  // The id ends in the due time. `workflow.now()` starts there, so a late run knows its period.
  const period = { number: 1, atMs: Number(id.slice(id.lastIndexOf('@') + 1)) }
  const nonce = digestOf([each.nonce, id]).slice(0, each.nonce.length)
  const record = updated(startingAt(fromFlatRun(each), world.clock.wallMs()), {
    dispatch: newTurn(world, each.turn?.key),
    identity: { period, ...derivedIdentity(nonce, each.nonce) },
    origin: { isScheduled: true },
  })
  await storeStagedStart(parts, { path: pathOf(name, id), record })
}
