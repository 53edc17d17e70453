import { expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { Applier } from './applier.ts'
import { withGroup } from './group-shell.test-support.ts'
import { Proposals } from './proposals.ts'

/** A restarted follower replays 32 entries of 16 KiB, and gets 400 that it has missed. Returns the entries applied in each turn. */
async function catchUp(newPerTurn: number): Promise<number[]> {
  const turns: number[] = []
  await withGroup(async ({ world, model, turn }) => {
    const applier = new Applier({
      world,
      model,
      proposals: new Proposals(1, 1),
      restoredFrom: undefined,
      slicedUpTo: 32,
      isServing: () => true,
      appliedOne: () => {},
      applied: () => {},
      fail: (cause) => expect.fail(String(cause)),
    })
    const data = bytesFromText('x'.repeat(16 * 1024))
    let index = 0
    const commit = (length: number) =>
      applier.apply(Array.from({ length }, () => ({ index: ++index, term: 1, kind: 'command', data })))
    commit(32)
    commit(400)
    while (applier.isRestoring && turns.length < 1_000) {
      const before = applier.index
      commit(newPerTurn)
      await turn()
      turns.push(applier.index - before)
    }
    expect(model.applied).toHaveLength(index)
  })
  return turns
}

test('entries that were committed during a replay are applied in slices too', async () => {
  expect(Math.max(...(await catchUp(1)))).toBeLessThanOrEqual(32)
})

test('a replay ends even if more than a slice is committed in each turn', async () => {
  expect((await catchUp(12)).length).toBeLessThan(200)
})
