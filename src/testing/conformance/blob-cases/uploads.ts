import { strict as check } from 'node:assert'
import { createHash } from 'node:crypto'
import type { PartName, UploadName } from '../../../core/contracts/blobs.ts'
import { type BlobCases, type BlobScene, checkBytes, patterned, streamOf } from '../blob-scene.ts'
import { invalidChange, notFoundChange, notFoundRead } from '../refusals.ts'
import { timeless } from './contents.ts'

const md5 = (bytes: Uint8Array): Buffer => createHash('md5').update(bytes).digest()

/** Checks that every call on an upload fails with `not-found`. */
async function checkEnded({ blobs }: BlobScene, upload: UploadName, part: PartName): Promise<void> {
  await notFoundChange(blobs.putPart(upload, 1, Buffer.from('late')), 'putPart() on a missing upload')
  await notFoundRead(blobs.listParts(upload), 'listParts() on a missing upload')
  await notFoundChange(blobs.completeUpload(upload, [part]), 'completeUpload() on a missing upload')
  await notFoundChange(blobs.abortUpload(upload), 'abortUpload() on a missing upload')
}

/** Conformance cases for multipart uploads. Each gets a `scene`: a client, and a key prefix of its own. */
export const uploadCases: BlobCases = {
  async 'parts from several clients, in any order, make one blob'(scene) {
    const { blobs } = scene
    const first = patterned(scene.options.capabilities.partBytesMin + 140_001, 1)
    const last = patterned(70_000, 2)
    const attributes = { contentType: 'video/mp4', metadata: { by: 'é' } }
    const upload = await blobs.beginUpload(scene.key(), attributes)
    const tenth = await (await scene.open()).putPart(upload, 10, streamOf(last, 9_999), { md5: true })
    const unused = await blobs.putPart(upload, 10_000, Buffer.from('left out'))
    const second = await blobs.putPart(upload, 2, first, { md5: true })
    check.deepEqual(
      (await blobs.listParts(upload)).map(({ number, size, etag }) => [number, size, etag]),
      [
        [2, first.byteLength, md5(first).toString('hex')],
        [10, last.byteLength, tenth.etag],
        [10_000, unused.size, unused.etag],
      ],
    )
    check.deepEqual([await blobs.head(scene.key()), await scene.names()], [undefined, []])
    const info = await blobs.completeUpload(upload, [second, tenth])
    const whole = Buffer.concat([first, last])
    const etag = `${md5(Buffer.concat([md5(first), md5(last)])).toString('hex')}-2`
    check.deepEqual(timeless(info), { key: scene.key(), size: whole.byteLength, etag, ...attributes })
    check.deepEqual(timeless(await blobs.head(scene.key())), timeless(info))
    checkBytes(await scene.bytes('a'), whole, 'the blob')
    const offset = first.byteLength - 3
    checkBytes(await scene.bytes('a', { offset, length: 9 }), whole.subarray(offset, offset + 9), 'a range')
    await checkEnded(scene, upload, second)
  },
  async 'a part that is sent again takes the place of the first'(scene) {
    const upload = await scene.blobs.beginUpload(scene.key())
    await scene.blobs.putPart(upload, 1, Buffer.from('first'))
    const part = await scene.blobs.putPart(upload, 1, Buffer.from('again'))
    check.equal((await scene.blobs.listParts(upload)).length, 1)
    await scene.blobs.completeUpload(upload, [part])
    check.equal(await scene.text('a'), 'again')
  },
  async 'an aborted upload leaves the blob as it was'(scene) {
    await scene.put('a', 'old')
    const upload = await scene.blobs.beginUpload(scene.key())
    const part = await scene.blobs.putPart(upload, 1, Buffer.from('new'))
    await scene.blobs.abortUpload(upload)
    await checkEnded(scene, upload, part)
    check.deepEqual([await scene.text('a'), await scene.blobs.listUploads(scene.prefix)], ['old', []])
  },
  async 'an upload is known only by its key and its id together'(scene) {
    const upload = await scene.blobs.beginUpload(scene.key())
    const part = await scene.blobs.putPart(upload, 1, Buffer.from('a'))
    await checkEnded(scene, { key: scene.key('b'), id: upload.id }, part)
    for (const id of ['none', '..']) await checkEnded(scene, { key: upload.key, id }, part)
    check.equal((await scene.blobs.listParts(upload)).length, 1)
  },
  async 'wrong parts are refused, and the upload stays open'(scene) {
    const { blobs } = scene
    const upload = await blobs.beginUpload(scene.key())
    const one = await blobs.putPart(upload, 1, Buffer.from('1'))
    const two = await blobs.putPart(upload, 2, Buffer.from('2'))
    const wrong = [[], [two, one], [one, one], [{ ...one, number: 3 }], [{ ...one, etag: two.etag }]]
    if (scene.options.capabilities.partBytesMin > 1) wrong.push([one, two])
    for (const parts of wrong) await invalidChange(blobs.completeUpload(upload, parts), JSON.stringify(parts))
    await blobs.completeUpload(upload, [two])
    check.equal(await scene.text('a'), '2')
  },
  async 'uploads are listed by key, and then by their start'(scene) {
    const begun: string[] = []
    for (const name of ['ab', 'b', 'aa', 'ab']) {
      begun.push((await scene.blobs.beginUpload(scene.key(name))).id)
      await scene.sleep(3)
    }
    const listed = await scene.blobs.listUploads(scene.key('a'))
    check.deepEqual(
      listed.map(({ key }) => key),
      ['aa', 'ab', 'ab'].map((name) => scene.key(name)),
    )
    check.deepEqual(
      listed.map(({ id }) => begun.indexOf(id)).toSorted((a, b) => a - b),
      [0, 2, 3],
    )
    check.ok((listed[1]?.startedMs ?? 1) <= (listed[2]?.startedMs ?? 0), 'the older upload comes first')
  },
}
