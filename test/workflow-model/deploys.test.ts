import { expect, test } from 'vitest'
import { testWorkflow, type WorkflowTest } from '../../src/programs/testing/workflows/index.ts'
import { effort } from '../levels/level.ts'
import { changes, DeployTrial, type Outcome, programOf } from './deploys.ts'

async function deploy(seed: number, change: (typeof changes)[number], at: number, crashes = false) {
  const outcomes: Outcome[] = []
  const program = programOf(seed)
  const run = async (context: WorkflowTest) =>
    void outcomes.push(await new DeployTrial(context, program, change, at).run())
  await testWorkflow(run, { crashes, checkDeterminism: false }).catch((cause: unknown) => {
    throw new Error(`seed ${seed}, ${change} at point ${at} of ${JSON.stringify(program)}`, { cause })
  })
  return { ...(outcomes[0] as Outcome), runs: outcomes.length }
}

test('no deploy at any point makes a run act against a fact, and only a changed fact parks it', async () => {
  const parkedBy = new Set<string>()
  for (let seed = 1; seed <= effort(2, 60); seed++) {
    const { points } = await deploy(seed, 'nothing', 0)
    for (const change of changes)
      for (let at = 1; at <= points; at++)
        if ((await deploy(seed, change, at)).wasParked) parkedBy.add(change)
  }
  expect([...parkedBy].sort()).toEqual(['constants', 'rule'])
})

test('that also holds with a crash before and after each commit', async () => {
  let runs = 0
  for (let seed = 1; seed <= effort(2, 120); seed++) {
    const { points } = await deploy(seed, 'nothing', 0)
    const change = changes.at(-(seed % changes.length)) ?? 'nothing'
    runs += (await deploy(seed, change, 1 + ((seed * 7) % points), true)).runs
  }
  expect(runs).toBeGreaterThan(30)
})
