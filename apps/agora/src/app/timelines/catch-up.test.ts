import { expect, test, vi } from 'vitest'
import { limits } from '../limits.ts'
import { CatchUp } from './catch-up.ts'

test('serves as many returning agents as may be online, and warns about any more', async () => {
  const warn = vi.fn()
  const catchUp = new CatchUp({
    audience: { isListening: () => true, pushSince: () => {} },
    postsSince: async () => [{ id: 'ada/1', author: 'ada', text: 'hello', atMs: 2 }],
    warn,
  })
  let heard = 0
  const returned = { handle: 'bob', follows: ['ada'], listener: { hear: () => void heard++ }, sinceMs: 1 }
  for (let i = 0; i <= limits.onlineMax; i++) catchUp.add(returned)
  await expect.poll(() => heard).toBe(limits.onlineMax)
  catchUp.add(returned)
  await expect.poll(() => heard).toBe(limits.onlineMax + 1)
  expect(warn).toHaveBeenCalledOnce()
})
