// Generates nested parallel and sequential steps, some of whose compensations are refused or fail for a while.
import { expect, test } from 'vitest'
import { deployBed } from '../../src/blocks/workflows/deploy-bed.test-support.ts'
import type { WorkflowContext } from '../../src/blocks/workflows/engine/workflow-context.ts'
import { type App, simulate } from '../../src/core/block/test-bed.test-support.ts'
import { reject } from '../../src/core/retries/retry-errors.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { effort } from '../levels/level.ts'

const id = '1'
type Code = (workflow: WorkflowContext) => Promise<unknown>

async function check(app: App, random: SeededRandom): Promise<void> {
  const { runs, deploy, settle, stateOf } = deployBed(app)
  /** For each step: the steps whose results the function had when it called that one. */
  const earlier = new Map<string, string[]>()
  const [ended, refused, undone] = [new Set<string>(), new Set<string>(), [] as string[]]
  let count = 0
  const newStep = (): Code => {
    const name = `step ${count++}`
    const ms = 100 * random.integer(0, 3)
    let failuresLeft = random.integer(0, 2)
    if (random.integer(0, 4) === 0) refused.add(name)
    const compensate = (): void => {
      if (failuresLeft-- > 0) throw new Error('down')
      if (refused.has(name)) throw reject('disputed')
      undone.push(name)
    }
    return async (workflow) => {
      earlier.getOrInsert(name, [...ended])
      await workflow.step(name, () => settle(ms), { compensate })
      ended.add(name)
    }
  }
  const newCode = (depth: number): Code => {
    if (depth === 0) return newStep()
    const parts = Array.from({ length: random.integer(1, 3) }, () => newCode(depth - 1))
    if (random.integer(0, 1) === 0) return (workflow) => Promise.all(parts.map((part) => part(workflow)))
    return async (workflow) => {
      for (const part of parts) await part(workflow)
    }
  }
  const code = newCode(3)
  await deploy((workflow) => code(workflow).then(() => Promise.reject(reject('no')))).start(null, { id })
  const skipped: string[] = []
  for (;;) {
    await settle(60_000)
    const stuck = [...refused].filter((name) => !skipped.includes(name))
    const isHeld = (name: string) => stuck.some((other) => earlier.get(other)?.includes(name))
    const free = [...ended].filter((name) => !refused.has(name) && !isHeld(name))
    expect(undone.toSorted(), 'exactly the steps that no stuck one may need are undone').toEqual(free.sort())
    expect(await stateOf()).toBe(stuck.length === 0 ? 'failed' : 'parked')
    if (stuck.length === 0) break
    skipped.push((await runs.status(id)).parked?.split(':')[0] ?? '')
    await runs.skip(id)
  }
  for (const [i, name] of undone.entries())
    for (const before of undone.slice(0, i))
      expect(earlier.get(name), 'a step is undone before those that it may need').not.toContain(before)
}

test('a rollback undoes all that it can, in reverse causal order', async () => {
  for (let seed = 1; seed <= effort(20, 400); seed++)
    await simulate((app) => check(app, new SeededRandom(seed)), seed)
})
