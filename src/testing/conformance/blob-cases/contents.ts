import { strict as check } from 'node:assert'
import { createHash } from 'node:crypto'
import type { BlobInfo } from '../../../core/contracts/blobs.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { type BlobCases, checkBytes, joined, patterned, streamOf } from '../blob-scene.ts'
import { notFoundRead, refused } from '../refusals.ts'

/** Drops `modifiedMs` for comparisons, since the server has its own clock, which may count in seconds. */
export function timeless(info: BlobInfo | undefined): Omit<BlobInfo, 'modifiedMs'> | undefined {
  if (info === undefined) return undefined
  const { modifiedMs: _, ...rest } = info
  return rest
}

/** Conformance cases for what a blob engine stores. Each gets a `scene`: a client, and a key prefix of its own. */
export const contentCases: BlobCases = {
  async 'a blob of any size comes back as it was put'(scene) {
    for (const size of [0, 1, 65_535, 65_536, 65_537, 131_072, 2 ** 20, 2 ** 20 + 1]) {
      const bytes = patterned(size, size)
      const { key, size: told } = await scene.blobs.put(scene.key(), bytes)
      check.deepEqual([key, told], [scene.key(), size])
      checkBytes(await scene.bytes('a'), bytes, `a blob of ${size} bytes`)
    }
  },
  async 'a stream is stored whole, though it uses one buffer for all its chunks'(scene) {
    const long = 2 * scene.options.capabilities.partBytesMin + 1_200_000
    for (const [size, chunkBytes] of [
      [0, 1],
      [50, 1],
      [long, 100_001],
    ] as const) {
      const bytes = patterned(size)
      const info = await scene.blobs.put(scene.key(), streamOf(bytes, chunkBytes), { metadata: { a: 'b' } })
      check.deepEqual([info.size, timeless(await scene.blobs.head(scene.key()))], [size, timeless(info)])
      checkBytes(await scene.bytes('a'), bytes, `a stream of ${size} bytes`)
    }
  },
  async 'put, head and get tell the same of a blob, with its attributes'(scene) {
    const metadata = { plain: 'a b', 'any_text-1': ' é\n"%41" 🙂 ', empty: '', coded: 'utf8:YQ==' }
    const attributes = { contentType: 'text/plain; charset=utf-8', metadata }
    const info = await scene.put('a', 'hello', attributes)
    check.deepEqual(timeless(info), { key: scene.key(), size: 5, etag: info.etag, ...attributes })
    check.match(info.etag, /^[^"]+$/)
    const head = await scene.blobs.head(scene.key())
    check.deepEqual(timeless(head), timeless(info))
    check.deepEqual((await scene.blobs.get(scene.key(), { length: 1 })).info, head)
    for (const modifiedMs of [info.modifiedMs, head?.modifiedMs ?? 0])
      check.ok(Math.abs(modifiedMs - scene.world.clock.wallMs()) < 900_000, 'modifiedMs is about now')
  },
  async 'a put replaces bytes, attributes and etag, also for another client'(scene) {
    const other = await scene.open()
    const first = await scene.put('a', 'longer', { contentType: 'text/html', metadata: { a: 'b' } })
    check.equal((await other.head(scene.key()))?.etag, first.etag)
    const { etag } = await scene.put('a', 'new')
    check.notEqual(etag, first.etag)
    const { info, body } = await other.get(scene.key())
    check.deepEqual(timeless(info), { key: scene.key(), size: 3, etag })
    check.equal((await joined(body)).toString(), 'new')
  },
  async 'a deleted blob is gone, and may be deleted again'(scene) {
    await scene.put('a', 'a')
    await scene.put('ab', 'stays')
    for (let i = 0; i < 2; i++) {
      await scene.delete('a')
      check.equal(await scene.blobs.head(scene.key()), undefined)
      await notFoundRead(scene.blobs.get(scene.key()), 'a get of a deleted blob')
    }
    check.deepEqual(await scene.names(), ['ab'])
  },
  async 'with md5 the etag is the MD5 of the bytes'(scene) {
    const bytes = patterned(2 * scene.options.capabilities.partBytesMin + 300_000)
    const { etag } = await scene.blobs.put(scene.key(), streamOf(bytes, 70_000), { md5: true })
    check.equal(etag, createHash('md5').update(bytes).digest('hex'))
    check.equal((await scene.blobs.head(scene.key()))?.etag, etag)
  },
  'locate names blocks that cover the blob, and their hosts': {
    needs: 'locate',
    async play(scene) {
      await scene.blobs.put(scene.key(), patterned(300_000))
      let end = 0
      for (const { offset, length, hosts } of (await scene.blobs.locate?.(scene.key())) ?? []) {
        check.ok(offset === end && hosts.length > 0, `the block at ${offset} follows the last, and has hosts`)
        end += length
      }
      check.equal(end, 300_000)
      await notFoundRead(Promise.resolve(scene.blobs.locate?.(scene.key('b'))), 'locate() on a missing blob')
    },
  },
}

export const readCases: BlobCases = {
  async 'a range gives exactly its bytes, and nothing beyond the end'(scene) {
    const size = 1_200_000
    const bytes = patterned(size)
    await scene.blobs.put(scene.key(), bytes)
    const ranges: [offset: number, length?: number][] = [
      [0, 1],
      [5, 0],
      [65_535, 2],
      [65_536, 65_536],
      [131_071, 131_074],
      [70_000],
      [size - 1, 100],
      [size],
      [size + 1, 5],
    ]
    for (const [offset, length] of ranges) {
      const { info, body } = await scene.blobs.get(scene.key(), { offset, length })
      check.equal(info.size, size)
      checkBytes(
        await joined(body),
        bytes.subarray(offset, offset + (length ?? size)),
        `${length} from ${offset}`,
      )
    }
  },
  async 'a get with ifMatch reads only that version'(scene) {
    const old = await scene.put('a', 'old')
    const { etag } = await scene.put('a', 'new')
    check.equal((await scene.bytes('a', { ifMatch: etag })).toString(), 'new')
    await refused(scene.blobs.get(scene.key(), { ifMatch: old.etag }), 'conflict', 'a get of an old version')
  },
  async 'a body never mixes two versions'(scene) {
    const old = patterned(2_500_000, 1)
    const other = patterned(2_500_000, 2)
    for (const isBegun of [false, true]) {
      await scene.blobs.put(scene.key(), old)
      const { body } = await scene.blobs.get(scene.key())
      const replace = (): Promise<unknown> => scene.blobs.put(scene.key(), other)
      const chunks: Uint8Array[] = []
      if (!isBegun) await replace()
      try {
        for await (const chunk of body) if (chunks.push(chunk) === 1 && isBegun) await replace()
        checkBytes(Buffer.concat(chunks), old, 'a body that went on')
      } catch (error) {
        if (!isAlthingError(error, 'not-found')) throw error
        const read = Buffer.concat(chunks)
        checkBytes(read, old.subarray(0, read.byteLength), 'a body that broke off')
      }
    }
  },
  async 'a reader may change its chunks, and leave early'(scene) {
    const bytes = patterned(200_000)
    await scene.blobs.put(scene.key(), Buffer.from(bytes))
    for await (const chunk of (await scene.blobs.get(scene.key())).body) {
      chunk.fill(0)
      break
    }
    checkBytes(await scene.bytes('a'), bytes, 'the blob')
  },
}
