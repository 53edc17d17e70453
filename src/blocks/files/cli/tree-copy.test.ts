import { expect, test } from 'vitest'
import type { BlobBody, PutBlobOptions } from '../../../core/contracts/blobs.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { sleep } from '../../../core/block/test-bed.test-support.ts'
import { BlobFolder } from '../adapters/folder/blob-folder.ts'
import { patterned, withFiles } from '../files.test-support.ts'
import { StorePlace } from './store-place.ts'
import { TreeCopy } from './tree-copy.ts'
import { WorkBudget } from './work-budget.ts'

test('a copy gets over blobs that are away for a while, and counts each byte once', () =>
  withFiles(async ({ files, another, blobs, world }) => {
    const content = patterned(300_000)
    await another({ blockSize: '1MiB' }).write('/from/large', content, { parents: true })
    let failures = 3
    const put = (key: string, body: BlobBody, options?: PutBlobOptions) =>
      failures-- > 0 ? Promise.reject(new AlthingError('unavailable', 'away')) : blobs.put(key, body, options)
    const target = new StorePlace(another({ blockSize: '1MiB' }, { put }), '/to')
    const copy = new TreeCopy({ world, skipExisting: false, onLeftOut: () => expect.unreachable() })
    await copy.add({ kind: 'directory' }, new StorePlace(files, '/from'), target)
    await copy.finish()
    expect(Buffer.compare(await files.read('/to/large'), content)).toBe(0)
    expect(copy.totals).toMatchObject({ files: 1, bytes: 300_000 })
  }))

test('a copy into the wrong blobs ends at once, and does not fail file by file', () =>
  withFiles(async ({ files, another, world }) => {
    await files.write('/from/file', 'text', { parents: true })
    const elsewhere = await BlobFolder.open(world, { directory: 'elsewhere' })
    const target = new StorePlace(another({ openBlobs: () => elsewhere.openBlobs() }), '/to')
    const copy = new TreeCopy({ world, skipExisting: false, onLeftOut: () => expect.unreachable() })
    await copy.add({ kind: 'directory' }, new StorePlace(files, '/from'), target)
    await expect(copy.finish()).rejects.toMatchObject({ details: { reason: 'wrong-blobs' } })
  }))

test('work fills its budget and never exceeds it', () =>
  withFiles(async ({ world }) => {
    const budget = new WorkBudget(10)
    let [used, most] = [0, 0]
    for (const cost of [3, 3, 4, 9, 1, 1, 10, 2])
      await budget.start(cost, async () => {
        most = Math.max(most, (used += cost))
        await sleep(world, cost)
        used -= cost
      })
    await budget.idle()
    expect([used, most]).toEqual([0, 10])
  }))
