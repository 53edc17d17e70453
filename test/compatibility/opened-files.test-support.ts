import { type Blobs, open } from 'althing'
import type { World } from 'althing/contracts'
import { expect } from 'vitest'
import { recordedBlob, recordedFiles } from './file-contents.ts'

async function bytesOf(blobs: Blobs, key: string): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  for await (const chunk of (await blobs.get(key)).body) chunks.push(chunk)
  return Buffer.concat(chunks)
}

export async function expectFiles(url: string, world?: World): Promise<void> {
  await using althing = await open(url, { world, timeout: '1m' })
  const { files } = althing
  await files.collect()
  for (const [path, bytes] of Object.entries(recordedFiles))
    expect(Buffer.from(await files.read(path))).toEqual(bytes)
  expect(await files.usage('/größe')).toEqual({ bytes: 350, names: 3, quota: { names: 5 } })
  await files.append('/größe/appended', 'more')
  expect(await files.check('/', { deep: true })).toMatchObject({ files: 5, bytes: 960, problems: [] })
  expect(await files.readText('/bucket/implied/object')).toBe('object')

  const blobs = (await althing.raw.openBlobs?.()) as Blobs
  expect(await blobs.head(recordedBlob.key)).toMatchObject(recordedBlob.attributes)
  expect(recordedBlob.bytes.equals(await bytesOf(blobs, recordedBlob.key))).toBe(true)
  for (const upload of await blobs.listUploads())
    await blobs.completeUpload(upload, await blobs.listParts(upload))
  expect(String(await bytesOf(blobs, 'unfinished'))).toBe('part')
}
