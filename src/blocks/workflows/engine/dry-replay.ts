// Checks whether a workflow's code can replay a stored run. It starts no step, and has no store to write to.
import type { DryReplay } from '../../../core/block/dry-start.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { type RunRecord, updated } from '../model/run-record.ts'
import { type RunHead, unstoredRun } from '../storage/run-store.ts'
import type { WorkflowDefinition } from './definition.ts'
import { FunctionRunner } from './function-runner.ts'
import { Journal } from './journal.ts'
import type { Patch } from './replay.ts'
import { versionsOf } from './versions.ts'

const maxTrials = 32

/** A runner that only replays this run. It changes the record that it is given. */
export function dryRunnerOf(
  world: World,
  definition: WorkflowDefinition,
  { path, record }: RunHead,
): FunctionRunner {
  return new FunctionRunner(new Journal({ world } as RunParts, unstoredRun(path, record)), definition, true)
}

/** Resolves with the problem that would park the run, if there is one. It changes the record that it is given. */
export async function checkReplay(
  world: World,
  definition: WorkflowDefinition,
  run: RunHead,
  signal: AbortSignal,
): Promise<string | undefined> {
  const runner = dryRunnerOf(world, definition, run)
  const problem = await runner.dryRun(signal)
  return (await findLatePatches(runner, signal)) === undefined ? problem : undefined
}

/** The check behind `althing workflows check`. */
export function dryReplayOf(world: World, definition: WorkflowDefinition): DryReplay {
  const check: DryReplay['check'] = async (path, stored, signal) => {
    const record = stored as RunRecord
    const release = record.quirks?.neededVersion
    if (release !== undefined) return { problem: `it needs Althing ${release} or later` }
    const { isUnchecked: wasUnchecked, isRaw: wasRaw } = record.input
    const problem = await checkReplay(world, definition, { path, record }, signal)
    const warning =
      record.input.isUnchecked === wasUnchecked || wasRaw
        ? undefined
        : 'the schema refuses the stored input, but this run began without that check and goes on with it'
    return { problem, warning }
  }
  return { versions: versionsOf(definition), check }
}

/**
 * A run may have taken new code before a later deploy guarded that with `workflow.patched`, so its record lacks the
 * patch. Call this after a replay: it searches, breadth first, for the fewest patches that make the history fit.
 */
export async function findLatePatches(
  runner: Readonly<FunctionRunner>,
  signal: AbortSignal,
): Promise<readonly Patch[] | undefined> {
  const trials = new Map<string, readonly Patch[]>()
  const addTrials = ({ replay, journal }: FunctionRunner['components']): void => {
    for (const [name, steps] of replay.unpatched) {
      const others = journal.record.replay.patches?.filter(([other]) => other !== name) ?? []
      const patches: Patch[] = [...others, [name, steps]]
      if (trials.size < maxTrials) trials.set(JSON.stringify(patches.map(([each]) => each).sort()), patches)
    }
  }
  if (!runner.components.replay.mayBeginWork) addTrials(runner.components)
  for (const patches of trials.values()) {
    const trial = runner.dryRunnerFor(
      updated(structuredClone(runner.components.journal.record), { replay: { patches } }),
    )
    if ((await trial.dryRun(signal)) === undefined) return patches
    addTrials(trial.components)
  }
  return undefined
}
