import { expect, test } from 'vitest'
import { noResources } from '../resources.ts'
import { type Account, Limits, type Verdict } from './limits.ts'

const account = (cpu: number, memory = 0, maxMemory = 100): Account => ({
  task: { needs: { ...noResources, cpu, memory: 40 }, memoryMax: maxMemory },
  memory,
  usedMs: 0,
  creditMs: 0,
})
const limits = () => new Limits({ ...noResources, cpu: 1_000, memory: 100 })

/** The cores that each task gets over 100 s, if it wants `appetite` whenever it may run. */
function coresOf(...tasks: [asked: number, appetite: number][]) {
  const [worker, accounts, got] = [
    limits(),
    tasks.map(([asked]) => account(asked * 1_000)),
    tasks.map(() => 0),
  ]
  let verdicts: Verdict[] = []
  for (let tick = 0; tick < 1_000; tick++) {
    for (const [i, each] of accounts.entries()) {
      each.usedMs = verdicts[i] === 'pause' ? 0 : 100 * (tasks[i]?.[1] ?? 0)
      got[i] = (got[i] ?? 0) + each.usedMs / 100_000
    }
    verdicts = worker.judge(accounts, 100)
  }
  return got.map((cores) => Math.round(cores * 20) / 20)
}

test('a task may use what others leave, but not more than its worker has', () => {
  expect(coresOf([0.1, 4])).toEqual([1])
  expect(coresOf([0.1, 4], [0.9, 0.2])).toEqual([0.8, 0.2])
})

test('beside a greedy task, each gets what it asked for', () => {
  expect(coresOf([0.2, 4], [0.8, 1])).toEqual([0.2, 0.8])
})

test('kills a task over its own limit, and on a full worker the one furthest over what it asked for', () => {
  const kill = { kill: expect.any(String) }
  expect(limits().judge([account(1, 51, 50), account(1, 60)], 100)).toEqual([kill, 'run'])
  expect(limits().judge([account(1, 45), account(1, 60)], 100)).toEqual(['run', kill])
  expect(limits().judge([account(1, 40), account(1, 60)], 100)).toEqual(['run', 'run'])
})
