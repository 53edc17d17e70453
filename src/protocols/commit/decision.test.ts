import { expect, test } from 'vitest'
import { type BranchCall, type BranchState, branchStep } from './branch-rules.ts'
import { type Ballot, ballotStep } from './decision.ts'

interface State {
  readonly ballot: Ballot
  readonly parties: readonly BranchState[]
  /** Messages stay, so each can arrive at any time and any number of times. */
  readonly votes: readonly boolean[]
}

function* successors(state: State): Generator<State> {
  const { ballot, parties, votes } = state
  for (const propose of ['commit', 'abort'] as const)
    yield { ...state, ballot: ballotStep(ballot, { propose }) }
  for (const [i, own] of parties.entries()) {
    if (votes[i]) yield { ...state, ballot: ballotStep(ballot, { prepared: String(i) }) }
    // A party may give up by itself until it has voted.
    const calls: (BranchCall | undefined)[] = [
      'prepare',
      ballot.decision,
      own === 'none' ? 'abort' : undefined,
    ]
    for (const call of calls) {
      const [next] = (call && branchStep(own, call)) ?? []
      if (next !== undefined)
        yield {
          ballot,
          parties: parties.with(i, next),
          votes: call === 'prepare' ? votes.with(i, true) : votes,
        }
    }
  }
}

// The count is that of `specifications/transaction_commit/TwoPhase` in tlaplus/Examples.
test('two-phase commit of three parties has the 288 states of its TLA+ model, and none is split', () => {
  const first: State = {
    ballot: { missing: ['0', '1', '2'] },
    parties: ['none', 'none', 'none'],
    votes: [false, false, false],
  }
  const seen = new Map([[JSON.stringify(first), first]])
  for (const state of seen.values())
    for (const next of successors(state)) seen.set(JSON.stringify(next), next)
  expect(seen.size).toBe(288)
  expect(
    [...seen.values()].filter(({ parties }) => parties.includes('committed') && parties.includes('aborted')),
  ).toEqual([])
})
