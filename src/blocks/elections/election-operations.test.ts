import { expect, test } from 'vitest'
import { operations } from './election-operations.ts'

test('a terminal shows who leads each election, and who would follow', () => {
  const leader = { term: 7, candidate: 'a', value: '', electedAtMs: 0 }
  const candidates = ['a', 'b'].map((candidate) => ({ candidate, since: 1, isHeir: false }))
  const show = (found: Parameters<NonNullable<typeof operations.list.show>>[0]) =>
    operations.list.show?.(found, {}, 0)
  expect(show([])).toBe('there are no elections\n')
  expect(show([{ name: 'jobs', leader, candidates }])).toBe('jobs: a leads (term 7), then b\n')
  expect(show([{ name: 'x\n', leader: null, candidates: [] }])).toBe('x\\x0a: nobody leads\n')
})
