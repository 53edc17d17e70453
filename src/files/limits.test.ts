import { expect, test } from 'vitest'
import { prefixRange } from '../base/bytes.ts'
import { failureOf } from '../coordination/test-bed.test-support.ts'
import { versionBytes } from '../models/store/store-size.ts'
import { withFiles } from './files.test-support.ts'

test('a path has up to 32 names of 255 characters', () =>
  withFiles(async ({ files }) => {
    const name = `/${'n'.repeat(255)}`
    await files.write(name.repeat(32), 'deep', { parents: true })
    expect(await files.readText(name.repeat(32))).toBe('deep')
    for (const path of [name.repeat(33), `${name}n`])
      expect(await failureOf(files.write(path, '', { parents: true }))).toMatchObject({
        code: 'invalid-argument',
      })
  }))

test('a small file counts about 430 bytes in the store', () =>
  withFiles(async ({ another, store }) => {
    const files = another({ blockSize: '1MiB' })
    await files.mkdir('/photos')
    await Promise.all(
      Array.from({ length: 480 }, (_, i) => files.write(`/photos/image-${1_000 + i}.jpg`, 'bytes')),
    )
    const { kvs } = await store.range(prefixRange('/althing/files/'))
    const each = kvs.reduce((sum, kv) => sum + versionBytes(kv), 0) / 480
    expect(each).toBeGreaterThan(410)
    expect(each).toBeLessThan(450)
  }))
