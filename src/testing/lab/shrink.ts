import type { LabRun, Scenario } from './lab-run.ts'
import { runLab } from './run-lab.ts'

/** The run goes on this long after a violation, so that a reader sees it happen. */
const afterMs = 300
/** Once this few actions are left, all their subsets are tried. */
const maxExhaustive = 6

/**
 * Shrinks a scenario to one with the same verdict, from which no single action can be removed (no subset, if up to
 * six remain). It ends soon after a violation. Returns `undefined` if the verdict is `ok`. It takes a few runs for
 * each action, and up to 57 for the subsets.
 */
export function shrink(scenario: Scenario): Scenario | undefined {
  const first = runLab(scenario)
  if (first.verdict.kind === 'ok') return undefined
  let kept = first
  const tryOut = (change: Partial<Scenario>): boolean => {
    const run = runLab({ ...kept.scenario, ...change })
    const isSame = reasonOf(run) === reasonOf(first)
    if (isSame) kept = run
    return isSame
  }
  const endEarly = (): void => {
    const durationMs = Math.ceil(kept.verdict.atMs) + afterMs
    if (durationMs < kept.scenario.durationMs) tryOut({ durationMs })
  }
  endEarly()
  // Halves first, then quarters, and single actions until none can go.
  for (let size = Math.ceil(scenario.actions.length / 2); size > 0;) {
    const before = kept
    for (let start = 0; start < kept.scenario.actions.length;)
      if (!tryOut({ actions: kept.scenario.actions.toSpliced(start, size) })) start += size
    if (size === 1) endEarly()
    if (size > 1 || kept === before) size = Math.floor(size / 2)
  }
  // Some actions can go only together, such as a kill and its revival.
  const { actions } = kept.scenario
  if (actions.length <= maxExhaustive && subsetsOf(actions).some((subset) => tryOut({ actions: subset })))
    endEarly()
  return kept.scenario
}

/** The subsets that lack at least two items, smallest first. */
function subsetsOf<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: 2 ** items.length }, (_, bits) => items.filter((_item, i) => (bits >> i) & 1))
    .filter(({ length }) => length < items.length - 1)
    .sort((a, b) => a.length - b.length)
}

function reasonOf({ verdict }: LabRun): string {
  return verdict.code === 'invariant' ? verdict.parameters.name : verdict.code
}
