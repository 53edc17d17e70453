import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { RaftLog } from '../raft/log.ts'
import { epochEnds, lastCommonIndex } from './history.ts'

const logOf = (terms: readonly number[]): RaftLog =>
  new RaftLog(
    0,
    0,
    terms.map((term, at) => ({ index: at + 1, term, kind: 'empty', data: new Uint8Array(0) })),
  )

test('the ends of its epochs tell exactly where a history leaves another', async () => {
  // Each leader keeps a prefix of an earlier history, and adds proposals of its own epoch.
  const epochs = fc.array(fc.tuple(fc.nat(), fc.nat(), fc.integer({ min: 1, max: 3 })), { maxLength: 8 })
  await fc.assert(
    fc.property(epochs, fc.array(fc.nat(), { minLength: 6, maxLength: 6 }), (steps, draws) => {
      const histories: number[][] = [[]]
      const prefixOf = (which: number, length: number): number[] => {
        const history = histories[which % histories.length] as number[]
        return history.slice(0, history.length - (length % Math.min(3, history.length + 1)))
      }
      for (const [which, length, count] of steps)
        histories.push([...prefixOf(which, length), ...Array<number>(count).fill(histories.length)])
      const draw = (at: number): number => draws[at] as number
      const [leader, follower] = [prefixOf(draw(0), draw(1)), prefixOf(draw(2), draw(3))]
      let common = 0
      while (common < leader.length && leader[common] === follower[common]) common++
      const [commitIndex, baseIndex] = [draw(4) % (common + 1), draw(5) % (leader.length + 1)]
      const [leaderLog, followerLog] = [logOf(leader), logOf(follower)]
      leaderLog.compact(baseIndex)
      followerLog.compact(Math.max(0, commitIndex - (draw(5) % 2)))
      const found = lastCommonIndex(leaderLog, epochEnds(followerLog, commitIndex))
      expect(found).toBe(common >= baseIndex ? common : undefined)
    }),
    { numRuns: 2_000 },
  )
})
