import { expect, test } from 'vitest'
import { AlthingError } from '../core/contracts/errors.ts'
import { namingOptions } from './address-options.ts'

test('an address that cannot be listened on is told with its option, and other failures as they are', async () => {
  const taken = new AlthingError('unavailable', 'cannot listen on a:1', { details: { address: 'a:1' } })
  const other = new AlthingError('unavailable', 'no node answers')
  const options = { '--dns': undefined, '--http': 'a:1' }
  await expect(namingOptions(options, () => Promise.reject(taken))).rejects.toMatchObject({
    message: 'cannot listen on a:1 (--http)',
  })
  await expect(namingOptions(options, () => Promise.reject(other))).rejects.toBe(other)
  await expect(namingOptions(options, () => Promise.resolve(7))).resolves.toBe(7)
})
