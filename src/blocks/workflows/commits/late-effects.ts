// Adds unresolved effects to a run that has already ended. They expire with the run.
import { hasEnded, type RunRecord, stepNonceOf, type UnresolvedEffect } from '../model/run-record.ts'
import { alarmingOf, warnOfUnresolved } from '../model/unresolved.ts'
import { type EndedFields, ifUnchanged, type RunHead } from '../storage/run-store.ts'
import type { RunParts } from './run-parts.ts'

/** Returns false if the run is open or unknown, or if `fieldsOf` has nothing to add. */
export async function amendEnded(
  { runs }: RunParts,
  path: string,
  fieldsOf: (record: RunRecord) => EndedFields | undefined,
): Promise<boolean> {
  for (;;) {
    const run = await runs.read(path)
    const fields = run && hasEnded(run.record) ? fieldsOf(run.record) : undefined
    if (run === undefined || fields === undefined) return false
    if (await runs.commit(ifUnchanged(run, { do: 'amend', run, fields }))) return true
  }
}

/** A run's first steps begin before they are stored. If it was terminated in between, their worker must list them. */
export async function listUnstored(parts: RunParts, { path, record: inMemory }: RunHead): Promise<void> {
  const unresolved = alarmingOf(inMemory, 'terminated')
  if (unresolved.length === 0) return
  const fields = { effects: { unresolved }, output: { streamName: inMemory.output.streamName } }
  const lacksThem = (stored: RunRecord): boolean =>
    stored.status.state === 'terminated' &&
    stored.steps.length === 0 &&
    stepNonceOf(stored) === stepNonceOf(inMemory)
  const isListed = await amendEnded(parts, path, (stored) =>
    lacksThem(stored) && stored.effects.unresolved === undefined ? fields : undefined,
  )
  if (isListed) warnOfUnresolved(parts.world, path, unresolved)
}

/** Lists these effects on an ended run, unless it has them already, or was run again meanwhile. */
export async function listLateEffects(
  parts: RunParts,
  { path, record }: RunHead,
  effects: readonly UnresolvedEffect[],
): Promise<void> {
  if (effects.length === 0) return
  const isListed = await amendEnded(parts, path, (stored) => {
    const { unresolved = [] } = stored.effects
    const isNeeded =
      stepNonceOf(stored) === stepNonceOf(record) &&
      !unresolved.some(({ reason }) => reason === effects[0]?.reason)
    return isNeeded ? { effects: { unresolved: [...unresolved, ...effects] } } : undefined
  })
  // A parent may have thousands of children, and its termination has logged a warning.
  if (isListed && record.status.reason !== 'parent-terminated') warnOfUnresolved(parts.world, path, effects)
}
