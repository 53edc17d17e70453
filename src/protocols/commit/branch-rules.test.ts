import { expect, test } from 'vitest'
import { type BranchCall, type BranchState, branchStep } from './branch-rules.ts'

function workOf(calls: readonly BranchCall[]): string[] {
  let state: BranchState = 'none'
  return calls.map((call) => {
    const step = branchStep(state, call)
    if (step === undefined) return 'refused'
    state = step[0]
    return step[1] ?? 'nothing'
  })
}

test.each(['abort', 'compensate'] as const)('a prepare that arrives after %s reserves nothing', (undo) => {
  expect(workOf([undo, 'prepare'])).toEqual(['nothing', 'refused'])
  expect(workOf(['prepare', undo, 'prepare'])).toEqual(['prepare', 'abort', 'refused'])
})
