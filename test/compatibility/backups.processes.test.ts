// Backups with files and with sharded stores that earlier releases have written.
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterEach, expect, test } from 'vitest'
import { command, killAllChildren } from '../processes/support/child.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'
import { recordedObject } from './file-contents.ts'
import { NodeOfRelease } from './node-of-release.ts'
import { expectFiles } from './opened-files.test-support.ts'
import { expectStores } from './opened-shards.test-support.ts'
import { withS3Endpoint } from './s3-endpoint.ts'
import { newestInCi, readStored, storedFile } from './stored-data.ts'

afterEach(async () => {
  await killAllChildren()
  removeScratchFolders()
})

for (const name of readdirSync(storedFile('files')))
  test(`the backup files/${name} becomes a new cluster`, newestInCi(name), async () => {
    const backup = join(scratchFolder('backup'), 'cluster.bak')
    writeFileSync(backup, gunzipSync(readStored(`files/${name}/cluster.bak.gz`)))
    const { url } = await NodeOfRelease.restore(command, backup)
    await expectFiles(url)
    await withS3Endpoint(command, url, async (s3) => {
      const { Bucket, Key } = recordedObject
      const ContentType = name === '1' ? 'text/größe' : recordedObject.ContentType
      expect(await s3.headObject({ Bucket, Key })).toMatchObject({ ContentLength: 6, ContentType })
      expect((await s3.listMultipartUploads({ Bucket })).Uploads).toMatchObject([{ Key }])
    })
  })

for (const name of readdirSync(storedFile('shards')))
  test(`the backup shards/${name} becomes a new cluster`, newestInCi(name), async () => {
    const { url } = await NodeOfRelease.restore(command, storedFile(`shards/${name}/node.bak`))
    await expectStores(url)
  })
