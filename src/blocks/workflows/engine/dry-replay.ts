import type { DryReplay } from '../../../core/block/dry-start.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { RunParts } from '../commits/run-parts.ts'
import type { RunRecord } from '../model/run-record.ts'
import { unstoredRun } from '../storage/run-store.ts'
import { Journal } from './journal.ts'
import { type WorkflowDefinition, WorkflowRun } from './workflow-run.ts'

/** Its runs get no store and no queue, so nothing can be written. It changes the record that it is given. */
export function dryReplayOf(world: World, definition: WorkflowDefinition): DryReplay {
  return async (path, given, signal) => {
    const record = given as RunRecord
    const version = record.quirks?.neededVersion
    if (version !== undefined) return { problem: `it needs Althing ${version} or later` }
    const wasUnchecked = record.isInputUnchecked
    const wasRaw = record.isInputRaw
    const run = new WorkflowRun(new Journal({ world } as RunParts, unstoredRun(path, record)), definition)
    const problem = await run.check(signal)
    const warning =
      record.isInputUnchecked === wasUnchecked || wasRaw
        ? undefined
        : 'the schema refuses the stored input, but this run began without that check and goes on with it'
    const change = run.stateChange
    if (change === undefined) return { problem, warning }
    return { problem, warning: `the replay changes the stored ${change.field}`, detail: change.values }
  }
}
