import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { assign, assignments } from './assignment.ts'

const members = fc.shuffledSubarray([...'abcdefghijkl'], { minLength: 1 })
const partitions = fc.integer({ min: 1, max: 100 })
const shareOf = (owners: readonly string[], member: string) => owners.filter((each) => each === member).length

test('range gives neighbours, and round-robin deals them out', () => {
  expect(assign('range', ['a', 'b', 'c'], 7).join('')).toBe('aaabbcc')
  expect(assign('round-robin', ['a', 'b', 'c'], 7).join('')).toBe('abcabca')
})

test.each(assignments)('%s gives each partition to a member, in even shares', async (strategy) => {
  await fc.assert(
    fc.property(members, members, partitions, (before, now, count) => {
      const owners = assign(strategy, now, count, assign(strategy, before, count))
      const shares = now.map((member) => shareOf(owners, member))
      expect(shares.reduce((sum, share) => sum + share)).toBe(count)
      expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(1)
    }),
  )
})

test('sticky moves only what a new member gets, or what a leaving one had', async () => {
  await fc.assert(
    fc.property(members, partitions, (old, count) => {
      const before = assign('round-robin', old.toReversed(), count)
      const joined = assign('sticky', [...old, 'new'], count, before)
      expect(joined.filter((owner, i) => owner !== before[i] && owner !== 'new')).toEqual([])
      expect(shareOf(joined, 'new')).toBe(Math.floor(count / (old.length + 1)))
      const left = assign('sticky', [...old.slice(1), 'new'], count, joined)
      expect(joined.filter((owner, i) => owner !== left[i] && owner !== old[0])).toEqual([])
    }),
  )
})
