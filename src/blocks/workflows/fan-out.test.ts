import { expect, onTestFinished, test, vi } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { Althing } from '../althing.ts'
import { KeyRunStore } from './adapters/keys/key-run-store.ts'

test('a fan-out keeps few starts in flight, and all its children run', () =>
  simulate(async ({ store, world }) => {
    const commit = Reflect.get(KeyRunStore.prototype, 'commit')
    let [inFlight, peak] = [0, 0]
    const spy = vi.spyOn(KeyRunStore.prototype, 'commit').mockImplementation(function (
      this: KeyRunStore,
      ...given
    ) {
      peak = Math.max(peak, ++inFlight)
      return commit.apply(this, given).finally(() => inFlight--)
    })
    onTestFinished(() => spy.mockRestore())
    const { workflows } = new Althing(store, world)
    const child = workflows.open('child', async (_, index: number) => index)
    const indexes = Array.from({ length: 200 }, (_, index) => index)
    const parent = workflows.open('parent', (workflow) =>
      Promise.all(indexes.map((index) => workflow.child(`child ${index}`, child, index))),
    )
    expect(await parent.run(null)).toEqual(indexes)
    expect(peak).toBe(128)
  }))
