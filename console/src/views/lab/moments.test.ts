import { expect, test } from 'vitest'
import { runLab } from '../../../../src/testing/lab/run-lab.ts'
import { decodeScenario } from '../../../../src/testing/lab/scenario.ts'
import { Geometry } from './geometry.ts'
import { type Moment, momentsOf, stepFrom } from './moments.ts'

const run = runLab(decodeScenario('raft_3_1_2000_write.1200.leader.1_kill.1500.1_kill.1500.2'))

function walk(moments: readonly Moment[], fromMs: number, direction: 1 | -1): Moment[] {
  const seen: Moment[] = []
  for (let next = stepFrom(moments, undefined, fromMs, direction); next !== undefined;) {
    seen.push(next)
    next = stepFrom(moments, next, next.atMs, direction)
  }
  return seen
}

test('steps reach every message and action in both directions, also those of one moment', () => {
  const moments = momentsOf([run], true)
  const forwards = walk(moments, 0, 1)
  expect(forwards.filter((each) => 'message' in each)).toHaveLength(run.messages.length)
  expect(forwards.flatMap((each) => ('action' in each ? each.action : []))).toEqual([0, 1, 2])
  expect(walk(moments, run.endMs, -1).map((each) => forwards.indexOf(each))).toEqual(
    [...forwards.keys()].reverse(),
  )
})

test('steps skip hidden heartbeats', () => {
  const count = (shows: boolean) =>
    momentsOf([run], shows).filter((each) => 'message' in each && each.message.isHeartbeat).length
  expect([count(true) > 0, count(false)]).toEqual([true, 0])
})

test('a click on the line of a message finds it, and a click far from all finds none', () => {
  const at = new Geometry({ width: 900, height: 200, nodes: 3, nowMs: 1_250, spanMs: 400, endMs: 2_000 })
  const messages = at.messagesIn(run, false)
  expect(messages.length).toBeGreaterThan(3)
  for (const message of messages) {
    const [x1, y1, x2, y2] = at.line(message)
    expect(at.messageAt(messages, (x1 + x2) / 2, (y1 + y2) / 2, 7)).toBe(message)
  }
  expect(at.messageAt(messages, 400, 0, 7)).toBeUndefined()
  expect([1, 2, 3].map((node) => at.nodeAt(at.y(node) + 20))).toEqual([1, 2, 3])
})
