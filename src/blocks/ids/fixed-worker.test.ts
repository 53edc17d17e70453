import { expect, test, vi } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { openFixedSnowflake } from './id-service.ts'

test('the folder is free again although the last mark could not be written', () =>
  simulate(async ({ world }) => {
    const options = { world, worker: 1, directory: 'ids' }
    const first = await openFixedSnowflake(options)
    const id = first.next()
    vi.spyOn(world.disk, 'rename').mockRejectedValueOnce(new Error('disk full'))
    await expect(first.close()).rejects.toThrow('disk full')
    const second = await openFixedSnowflake(options)
    expect(await second.nextAsync()).toBeGreaterThan(id)
  }))
