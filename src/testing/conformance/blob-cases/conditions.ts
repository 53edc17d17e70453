import { strict as check } from 'node:assert'
import type { BlobConditions, BlobFence } from '../../../core/contracts/blobs.ts'
import type { BlobCases, BlobScene } from '../blob-scene.ts'
import { proving } from '../conformance-case.ts'
import { conflictingChange, failureOf, staleChange } from '../refusals.ts'

/** Races six puts under the same conditions, and checks that exactly one succeeds. */
async function oneWins(scene: BlobScene, conditions: BlobConditions, round: string): Promise<void> {
  const texts = ['1', '2', '3', '4', '5', '6'].map((each) => round + each)
  const failures = await Promise.all(texts.map((text) => failureOf(scene.put('a', text, conditions))))
  check.deepEqual(
    failures.flatMap((error) => error?.code ?? []),
    texts.slice(1).fill('conflict'),
  )
  check.equal(await scene.text('a'), texts[failures.indexOf(undefined)])
}

/** A body that yields `first`, awaits `between`, and ends. */
async function* interrupted(first: string, between: () => Promise<unknown>): AsyncGenerator<Uint8Array> {
  yield Buffer.from(first)
  await between()
}

export function raise(scene: BlobScene, fence: BlobFence): Promise<void> {
  return Promise.resolve(scene.blobs.raiseFence?.(fence))
}

/** Checks that a put with this outdated fence is refused. */
export async function checkFencedOff(scene: BlobScene, fence: BlobFence): Promise<void> {
  await staleChange(scene.put('a', 'no', { fence }), 'a put with a stale fencing token')
}

/** Conformance cases for conditional writes of blobs. */
export const conditionCases: BlobCases = proving('conditional-writes', {
  async 'a put and a delete happen only if their condition holds'(scene) {
    const old = await scene.put('a', 'old', { ifAbsent: true })
    await conflictingChange(
      scene.put('a', 'no', { ifAbsent: true }),
      'a put with ifAbsent on an existing blob',
    )
    const { etag } = await scene.put('a', 'new', { ifMatch: old.etag })
    for (const ifMatch of [old.etag, '*', `x", "${etag}`, 'é\n']) {
      await conflictingChange(scene.put('a', 'no', { ifMatch }), `a put with ifMatch ${ifMatch}`)
      await conflictingChange(scene.delete('a', { ifMatch }), `a delete with ifMatch ${ifMatch}`)
    }
    check.equal(await scene.text('a'), 'new')
    await scene.delete('a', { ifMatch: etag })
    await conflictingChange(scene.put('a', 'no', { ifMatch: etag }), 'a put with ifMatch on a missing blob')
    await conflictingChange(scene.delete('a', { ifMatch: etag }), 'a delete with ifMatch on a missing blob')
    await scene.put('a', 'again', { ifAbsent: true })
  },
  async 'of writers that race under one condition, one wins'(scene) {
    await oneWins(scene, { ifAbsent: true }, 'a')
    await oneWins(scene, { ifMatch: (await scene.blobs.head(scene.key()))?.etag }, 'b')
  },
  async 'a condition is checked when the body has ended'(scene) {
    const body = interrupted('slow', () => scene.put('a', 'quick'))
    await conflictingChange(
      scene.blobs.put(scene.key(), body, { ifAbsent: true }),
      'the slower of two puts with ifAbsent',
    )
    check.equal(await scene.text('a'), 'quick')
  },
  async 'an upload completes only if its condition holds, and stays open otherwise'(scene) {
    const upload = await scene.blobs.beginUpload(scene.key())
    const parts = [await scene.blobs.putPart(upload, 1, Buffer.from('parts'))]
    const { etag } = await scene.put('a', 'whole')
    for (const conditions of [{ ifAbsent: true }, { ifMatch: 'other' }])
      await conflictingChange(scene.blobs.completeUpload(upload, parts, conditions), 'completing')
    check.equal(await scene.text('a'), 'whole')
    await scene.blobs.completeUpload(upload, parts, { ifMatch: etag })
    check.equal(await scene.text('a'), 'parts')
  },
})

/** Cases for fencing tokens, which run only if the engine has the ability that `needs` names. */
export const fenceCases: BlobCases = {
  'a fence refuses lower tokens of its name, and no others': {
    needs: 'fences',
    async play(scene) {
      const name = scene.key('writer')
      await scene.put('a', 'before', { fence: { name, token: 1 } })
      for (let i = 0; i < 2; i++) await raise(scene, { name, token: 5 })
      await staleChange(raise(scene, { name, token: 4 }), 'raiseFence() with a lower token')
      await checkFencedOff(scene, { name, token: 4 })
      check.equal(await scene.text('a'), 'before')
      for (const fence of [{ name, token: 5 }, { name, token: 6 }, { name: `${name}2`, token: 1 }, undefined])
        await scene.put('a', 'after', { fence })
    },
  },
  'a fence stops a write that began before it was raised': {
    needs: 'fences',
    async play(scene) {
      const name = scene.key('writer')
      const other = await scene.open()
      const body = interrupted('paused', async () => await other.raiseFence?.({ name, token: 2 }))
      const put = scene.blobs.put(scene.key(), body, { fence: { name, token: 1 } })
      await staleChange(put, 'a put that began before the fence was raised')
      check.deepEqual(await scene.names(), [])
    },
  },
}
