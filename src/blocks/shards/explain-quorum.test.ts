import { expect, test } from 'vitest'
import { explainQuorum } from './explain-quorum.ts'

test('the default sees every write, and survives one copy', () => {
  expect(explainQuorum({ n: 3, r: 2, w: 2 })).toEqual({
    readsSeeWrites: true,
    readsSurvive: 1,
    writesSurvive: 1,
    lostDisksSurvived: 1,
    text: 'R + W > N (2 + 2 > 3): a read returns the last acknowledged write, or a later one. Reads continue with 1 replica down. Writes continue with 1 replica down. An acknowledged write survives 1 lost disk.',
  })
})

test('the partition policy decides what a minority may do', () => {
  const survived = (['refuse', 'read-only', 'continue'] as const).map((onPartition) => {
    const { readsSurvive, writesSurvive } = explainQuorum({ n: 3, r: 1, w: 1, onPartition })
    return [readsSurvive, writesSurvive]
  })
  expect(survived).toEqual([
    [1, 1],
    [2, 1],
    [2, 2],
  ])
})

test('weak and sloppy choices are named so', () => {
  expect(explainQuorum({ n: 3, r: 1, w: 2 }).text).toContain('a read may miss acknowledged writes')
  expect(explainQuorum({ n: 3, r: 2, w: 2, onPartition: 'continue' })).toMatchObject({
    readsSeeWrites: false,
    text: expect.stringContaining('sloppy'),
  })
  expect(() => explainQuorum({ n: 3, r: 4, w: 1 })).toThrow('r is 4, but must be a whole number from 1 to 3')
})
