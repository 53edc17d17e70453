import { expect, test } from 'vitest'
import { explain } from './stalls.ts'

test('a stall is blamed on the innermost call that fills it, unless the process lacked a core', () => {
  const node = (id: number, functionName: string, ...children: number[]) => ({
    id,
    children,
    callFrame: { functionName, url: '', scriptId: '', lineNumber: 0, columnNumber: 0 },
  })
  const samples = [5, 3, 4, 2, 5, 5, 5, 3, 5, 1, 5, 5, 5]
  const profile = {
    nodes: [node(1, '(root)', 2, 5), node(2, 'sweep', 3, 4), node(3, 'a'), node(4, 'b'), node(5, 'collect')],
    samples,
    timeDeltas: samples.map(() => 10_000),
    startTime: 0,
    endTime: 130_000,
  }
  const stalls = [0, 0, 0, 25].map((queuedMs, i) => ({
    fromUs: 10_000 + 30_000 * i,
    ms: 30,
    runningMs: 30 - queuedMs,
    queuedMs,
  }))
  expect(explain(stalls, profile).map(({ cause }) => cause)).toEqual([
    'sweep',
    'collect',
    'many short tasks',
    'waiting for a core',
  ])
})
