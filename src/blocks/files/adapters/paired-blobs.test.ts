import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { open, openBlobs } from '../../althing.ts'

async function folderUrl(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'althing-blobs-'))
  onTestFinished(() => rm(folder, { recursive: true }))
  return `file:${folder}`
}

describe('blobs by their URL', () => {
  test('a folder has the blobs of the store there, for one owner at a time', async () => {
    const url = await folderUrl()
    const althing = await open(url)
    const own = await althing.raw.openBlobs?.()
    await own?.put('a', Buffer.from('kept'))
    await expect(openBlobs(url)).rejects.toMatchObject({ code: 'conflict' })
    await althing.close()
    await expect(own?.head('a')).rejects.toMatchObject({ code: 'closed' })
    const blobs = await openBlobs(url)
    expect(await blobs.head('a')).toMatchObject({ size: 4 })
    await blobs.close()
    await (await openBlobs(url)).close()
  })

  test('paired blobs are let go with the store, and when the store cannot be opened', async () => {
    const blobs = await folderUrl()
    const althing = await open('memory:', { blobs })
    await expect(openBlobs(blobs)).rejects.toMatchObject({ code: 'conflict' })
    await althing.close()
    await expect(open('file:', { blobs })).rejects.toMatchObject({ code: 'invalid-argument' })
    await (await openBlobs(blobs)).close()
  })

  const endpoint = 'endpoint=http://127.0.0.1:1'
  test.each([
    ['redis://me:hidden@127.0.0.1:1', 'blobs'],
    [`s3://me:hidden@bucket?${endpoint}`, 'url'],
    [`s3://bucket/a/../b?${endpoint}`, 'the prefix'],
    [`s3://bucket/%zz?${endpoint}`, 'the prefix'],
    [`s3://bucket?${endpoint}&secret=hidden`, 'a parameter of the URL'],
    [`s3://bucket?${endpoint}&region=a/b`, 'region'],
    [`s3://bucket?${endpoint}&conditionalWrites=yes`, 'conditionalWrites'],
    ['s3://bucket?endpoint=http://me:hidden@127.0.0.1:1', 'endpoint'],
  ])('%s is refused, without showing a secret', async (url, field) => {
    await expect(open('memory:', { blobs: { url, user: 'me', password: 'hidden' } })).rejects.toMatchObject({
      code: 'invalid-argument',
      details: { field },
      message: expect.not.stringContaining('hidden') as string,
    })
  })
})
