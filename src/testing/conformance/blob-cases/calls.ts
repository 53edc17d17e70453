import { strict as check } from 'node:assert'
import { blobLimits, type Blobs } from '../../../core/contracts/blobs.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { type BlobCases, type BlobScene, checkBytes, joined, patterned, streamOf } from '../blob-scene.ts'
import { invalidChange, invalidRead, oversizedChange, refused, refusedChange } from '../refusals.ts'
import { checkFencedOff, raise } from './conditions.ts'
import { timeless } from './contents.ts'

const byte = Buffer.from('x')

/** Starts a put whose body yields one chunk and then hangs. Resolves once the engine waits for the next. */
async function stuckPut(
  scene: BlobScene,
  blobs: Blobs,
  options?: CallOptions,
): Promise<{ put: Promise<unknown> }> {
  const asked = Promise.withResolvers<void>()
  const body = async function* (): AsyncGenerator<Uint8Array> {
    yield byte
    asked.resolve()
    await new Promise(() => {})
  }
  const put = blobs.put(scene.key(), body(), options)
  await Promise.race([put, asked.promise])
  return { put }
}

/** Conformance cases for a blob engine, by title. Each gets a `scene`: a client, and a key prefix of its own. */
export const argumentCases: BlobCases = {
  async 'wrong arguments are refused, and change nothing'(scene) {
    const { blobs } = scene
    const key = scene.key()
    const upload = await blobs.beginUpload(key)
    const ofTexts = async function* (): AsyncGenerator<string> {
      yield 'text'
    }
    const changes = [
      ...['', `${key}\0`, `${key}\ud800`, 7 as never].map((wrong) => () => blobs.put(wrong, byte)),
      ...['text', undefined, ofTexts()].map((body) => () => blobs.put(key, body as never)),
      ...[
        { contentType: 'a\r\nb' },
        { metadata: { Upper: 'a' } as never },
        { metadata: { a: 1 as never } },
        { ifMatch: 'a', ifAbsent: true },
        { fence: { name: 'a', token: 0 } },
      ].map((options) => () => blobs.put(key, byte, options)),
      ...[0, 1.5, blobLimits.maxParts + 1].map((number) => () => blobs.putPart(upload, number, byte)),
      () => blobs.delete(''),
      () => blobs.beginUpload(''),
    ]
    for (const [i, change] of changes.entries()) await invalidChange(change(), `invalid write number ${i}`)
    check.deepEqual([await scene.names(), await blobs.listParts(upload)], [[], []])
    await scene.put('a', 'a')
    const reads = [
      () => blobs.head(''),
      ...[{ offset: -1 }, { offset: 0.5 }, { length: -1 }].map((range) => () => blobs.get(key, range)),
      ...[0, blobLimits.maxListed + 1].map((limit) => () => blobs.list({ limit })),
    ]
    for (const [i, read] of reads.entries()) await invalidRead(read(), `invalid read number ${i}`)
  },
  async 'keys and attributes have a limit in bytes'(scene) {
    await oversizedChange(
      scene.put('é'.repeat(blobLimits.keyBytesMax / 2), ''),
      'a put with an oversized key',
    )
    const a = 'x'.repeat(blobLimits.maxAttributeBytes)
    await oversizedChange(scene.put('a', '', { metadata: { a } }), 'a put with oversized metadata')
    const metadata = { a: a.slice(100) }
    await scene.put('a', '', { metadata })
    check.deepEqual((await scene.blobs.head(scene.key()))?.metadata, metadata)
  },
}

export const callCases: BlobCases = {
  async 'a body that throws fails the put with that very error, and changes nothing'(scene) {
    await scene.put('a', 'old')
    const failure = new Error('simulated failure of the body stream')
    const body = async function* (): AsyncGenerator<Uint8Array> {
      yield patterned(2 * scene.options.capabilities.partBytesMin + 1_100_000)
      throw failure
    }
    await check.rejects(scene.blobs.put(scene.key(), body()), (error) => error === failure)
    check.deepEqual([await scene.text('a'), await scene.blobs.listUploads(scene.prefix)], ['old', []])
  },
  async 'a call whose signal has fired does nothing'(scene) {
    await scene.put('a', 'old')
    const options = { signal: AbortSignal.abort() }
    await refusedChange(scene.put('a', 'new', options), 'aborted', 'a put with an aborted signal')
    await refusedChange(scene.delete('a', options), 'aborted', 'a delete with an aborted signal')
    await refused(scene.blobs.get(scene.key(), options), 'aborted', 'a get with an aborted signal')
    await refused(scene.blobs.list(options), 'aborted', 'a list with an aborted signal')
    check.equal(await scene.text('a'), 'old')
  },
  async 'a signal ends a put that waits for its body, and the body of a get'(scene) {
    const bytes = patterned(300_000)
    await scene.blobs.put(scene.key(), bytes)
    const caller = new AbortController()
    const { body } = await scene.blobs.get(scene.key(), { signal: caller.signal })
    const { put } = await stuckPut(scene, scene.blobs, { signal: caller.signal })
    caller.abort()
    await refusedChange(put, 'aborted', 'a put that is aborted while it waits for its body')
    await refused(joined(body), 'aborted', 'reading the body of an aborted get')
    checkBytes(await scene.bytes('a'), bytes, 'the blob')
  },
  async 'close ends calls under way and later ones, of this client only'(scene) {
    const other = await scene.open()
    const { put } = await stuckPut(scene, other)
    await Promise.all([
      refusedChange(put, 'closed', 'a put in flight during close()'),
      other.close(),
      other.close(),
    ])
    await refusedChange(other.put(scene.key(), byte), 'closed', 'a put after close()')
    await refused(other.head(scene.key()), 'closed', 'a head call after close()')
    check.deepEqual(await scene.names(), [])
  },
}

export const faultCases: BlobCases = {
  'blobs, deletions, uploads and fences survive a restart': {
    proves: 'durable',
    needs: 'restart',
    async play(scene) {
      const bytes = patterned(300_000)
      const info = await scene.blobs.put(scene.key(), streamOf(bytes, 7_000), { metadata: { a: 'b' } })
      await scene.put('deleted', 'x')
      await scene.delete('deleted')
      const upload = await scene.blobs.beginUpload(scene.key('parts'))
      const part = await scene.blobs.putPart(upload, 1, byte)
      const name = scene.key('writer')
      await raise(scene, { name, token: 2 })
      await scene.restart()
      check.deepEqual(
        [await scene.names(), timeless(await scene.blobs.head(scene.key()))],
        [['a'], timeless(info)],
      )
      checkBytes(await scene.bytes('a'), bytes, 'the blob')
      await scene.blobs.completeUpload(upload, [part])
      check.equal(await scene.text('parts'), 'x')
      if (scene.blobs.raiseFence === undefined) return
      await checkFencedOff(scene, { name, token: 1 })
    },
  },
}
