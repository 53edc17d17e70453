import { expect, test } from 'vitest'
import type { GetBlobOptions } from '../../core/contracts/blobs.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { withFiles } from './files.test-support.ts'

const names = ['/0', '/1', '/2', '/3', '/4']

test('files of a pack that are read together share a request, but not their failures', () =>
  withFiles(async ({ files, another, blobs }) => {
    await Promise.all(names.map((name) => files.write(name, name.repeat(5))))
    let [gets, damagedAt] = [0, -1]
    const get = (key: string, options: GetBlobOptions = {}) => {
      const { offset = 0, length = 0 } = options
      gets++
      const isHit = offset <= damagedAt && damagedAt < offset + length
      return isHit ? Promise.reject(new AlthingError('corrupt', 'damaged')) : blobs.get(key, options)
    }
    const reader = another({}, { get })
    const readAll = () =>
      Promise.all(
        names.map((name) => reader.readText(name, { offset: 7 }).catch((error: AlthingError) => error.code)),
      )
    expect(await readAll()).toEqual(['0/0', '1/1', '2/2', '3/3', '4/4'])
    expect(gets).toBeLessThan(3)
    damagedAt = 28
    expect(await readAll()).toEqual(['0/0', '1/1', 'corrupt', '3/3', '4/4'])
  }))
