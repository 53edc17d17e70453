import { expect, test } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { MemoryStorage } from '../storage/memory-storage.ts'
import { openCopy } from './replicated-group.ts'

test('the storage lets go of the replayed log, but only once the copy is open', async () => {
  await simulate(async ({ world }) => {
    const entries = [{ index: 1, term: 1, kind: 'command', data: new Uint8Array(1) }] as const
    const restored = { hardState: { term: 1, vote: 0 }, entries, initialConfiguration: { voters: [1] } }
    const opened = { storage: new MemoryStorage(), restored }
    const options = { world, raft: { id: 1 } }
    await expect(openCopy(opened, options, () => Promise.reject(new Error('no')))).rejects.toThrow('no')
    const open = () => openCopy(opened, options, async ({ replayedIndex }) => replayedIndex)
    expect(await open()).toBe(1)
    expect(opened.restored.initialConfiguration).toEqual({ voters: [1] })
    await expect(open()).rejects.toThrow('opened only once')
  })
})
