// A remnant is data that a step has stored outside its run's record. Only that record leads `erase` to it.
import { type Remnant, type RunRecord, stepKeyOf, type StepRecord } from './run-record.ts'
import { updateIdIn } from './values.ts'

/** Each save of a run writes its discarded remnants again. Beyond this many, the oldest are forgotten. */
const maxDiscarded = 500

function remnantOf(record: RunRecord, step: StepRecord): Remnant[] {
  const { kind, child, isSql, name, result } = step
  if (child !== undefined) return [['child', child.path, child.mail]]
  if (isSql === true) return [['sql', stepKeyOf(record, step), name]]
  const updateId = kind === 'wait' ? updateIdIn(result) : undefined
  return updateId === undefined ? [] : [['reply', updateId]]
}

/** The remnants of these steps, and of those that the run has discarded. */
export function remnantsOf(record: RunRecord, steps: readonly StepRecord[] = record.steps): Remnant[] {
  return [...(record.effects.discarded ?? []), ...steps.flatMap((step) => remnantOf(record, step))]
}

/** The new value of `effects.discarded`. It omits the remnants that the run still leads to. */
export function discardedOf(remnants: readonly Remnant[], kept: readonly Remnant[] = []): Remnant[] {
  const byText = new Map(remnants.map((remnant) => [remnant.join(), remnant]))
  for (const remnant of kept) byText.delete(remnant.join())
  // Replies are forgotten first, since most updates are delivered again.
  const rank = ([kind]: Remnant): number => (kind === 'reply' ? 0 : 1)
  return [...byText.values()].sort((a, b) => rank(a) - rank(b)).slice(-maxDiscarded)
}
