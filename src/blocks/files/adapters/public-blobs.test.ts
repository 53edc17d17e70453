import { expect, test } from 'vitest'
import { decorated } from '../../../core/base/decorated.ts'
import { failureOf } from '../../../core/block/test-bed.test-support.ts'
import { patterned, withFiles } from '../files.test-support.ts'
import { publicBlobs } from './public-blobs.ts'

test('deleting every blob spares the contents of files', () =>
  withFiles(async ({ files, blobs: all }) => {
    await Promise.all(['/a', '/b'].map((path) => files.write(path, patterned(100))))
    const blobs = publicBlobs(decorated(all, {}))
    for (const key of ['a', 'z']) await blobs.put(key, patterned(1))
    const deleted: string[] = []
    for await (const { key } of blobs.list({ limit: 1 }))
      await blobs.delete(key).then(() => deleted.push(key))
    expect(deleted).toEqual(['a', 'z'])
    const key = (await blobs.list({ prefix: 'althing/files/' })).blobs[0]?.key ?? ''
    for (const call of [blobs.delete(key), blobs.put(key, patterned(1)), blobs.beginUpload(key)].map(
      failureOf,
    ))
      expect(await call).toMatchObject({ code: 'invalid-argument' })
    expect(await files.read('/a')).toEqual(patterned(100))
  }))

test('storage that cannot check a fence refuses a fenced write', () =>
  withFiles(async ({ blobs: all }) => {
    const blobs = publicBlobs(decorated(all, { raiseFence: undefined }))
    const failure = await failureOf(blobs.put('a', patterned(1), { fence: { name: 'writer', token: 1 } }))
    expect([failure, await all.head('a')]).toMatchObject([{ details: { field: 'fence' } }, undefined])
  }))
