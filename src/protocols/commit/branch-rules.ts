// One party's side of 2PC, 3PC, TCC and sagas: what each call does in each state.

export const branchStates = ['none', 'prepared', 'precommitted', 'committed', 'aborted'] as const
export const branchCalls = ['prepare', 'precommit', 'commit', 'abort', 'compensate'] as const

export type BranchState = (typeof branchStates)[number]
export type BranchCall = (typeof branchCalls)[number]

/** The next state, and the party's own work that must be stored together with it. */
export type BranchStep = readonly [state: BranchState, work?: Exclude<BranchCall, 'precommit'>]

const undecided = {
  precommit: ['precommitted'],
  commit: ['committed', 'commit'],
  abort: ['aborted', 'abort'],
  compensate: ['aborted', 'abort'],
} as const

const rules: Readonly<Record<BranchState, Partial<Record<BranchCall, BranchStep>>>> = {
  // An abort that overtakes its prepare has nothing to undo, but leaves a mark that refuses the prepare.
  none: { prepare: ['prepared', 'prepare'], abort: ['aborted'], compensate: ['aborted'] },
  prepared: { ...undecided, prepare: ['prepared'] },
  precommitted: { ...undecided, prepare: ['precommitted'] },
  committed: {
    prepare: ['committed'],
    precommit: ['committed'],
    commit: ['committed'],
    compensate: ['aborted', 'compensate'],
  },
  aborted: { abort: ['aborted'], compensate: ['aborted'] },
}

/** `undefined`: the call is refused. A repeated call does no work. */
export function branchStep(state: BranchState, call: BranchCall): BranchStep | undefined {
  return rules[state][call]
}
