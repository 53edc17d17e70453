import type { CallOptions } from '../../../core/contracts/store.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { History } from '../model/history.ts'
import { Lifecycle } from '../model/lifecycle.ts'
import { hasEnded } from '../model/run-record.ts'
import { stepNamed } from './operator-actions.ts'
import type { RerunPlan } from './rerun.ts'
import { parkedStep } from '../model/parked-work.ts'

/** What a skip would do. */
export interface SkipPlan extends Omit<RerunPlan, 'undecided' | 'drops' | 'redelivers'> {
  /** False if there is nothing to skip. */
  readonly applies: boolean
  /** The step that is marked as done, the wait whose signal is dropped, or up to ten recorded steps that the code no longer reaches. */
  readonly skips: readonly string[]
  /**
   * Up to ten steps that the code begins in their place, under new idempotency keys. If one is a renamed step, its
   * effect is repeated.
   */
  readonly repeats: readonly string[]
  /** True if it only marks the parked work as done, or passes over steps without running others in their place. */
  readonly isSafe: boolean
}

/** Works out what a skip would do, on a copy of the run. Returns `undefined` if there is no such run. */
export async function planSkip(
  { runs, world }: RunParts,
  path: string,
  name: string | undefined,
  options?: CallOptions,
): Promise<SkipPlan | undefined> {
  const run = await runs.read(path, options)
  if (run === undefined) return undefined
  const record = structuredClone(run.record)
  const step = name === undefined ? parkedStep(record) : stepNamed(record, name)
  const isSafe =
    step === parkedStep(record) && (step !== undefined || record.status.bug?.gap?.added.length === 0)
  const { missing, added } = step
    ? { missing: [step.name], added: [] }
    : (record.status.bug?.gap ?? {
        missing: record.status.bug?.signalWait ? [record.status.bug.signalWait] : [],
        added: [],
      })
  const keeps = record.steps.flatMap((each) =>
    each.state === 'done' && !missing.includes(each.name) ? each.name : [],
  )
  const lifecycle = new Lifecycle(new History({ record, changed: new Set() }), world)
  if (hasEnded(record) || lifecycle.skip('', step) === false)
    return { applies: false, skips: [], repeats: [], keeps, isSafe: false }
  return { applies: true, skips: missing, repeats: added, keeps, isSafe }
}
