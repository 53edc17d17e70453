import { strict as check } from 'node:assert'
import type { BlobCapabilities, Blobs } from '../../core/contracts/blobs.ts'
import { argumentCases, callCases, faultCases } from './blob-cases/calls.ts'
import { conditionCases, fenceCases } from './blob-cases/conditions.ts'
import { contentCases, readCases } from './blob-cases/contents.ts'
import { keyCases, listCases } from './blob-cases/lists.ts'
import { uploadCases } from './blob-cases/uploads.ts'
import {
  type BlobAbility,
  type BlobCases,
  type BlobClaim,
  type BlobConformanceOptions,
  BlobScene,
} from './blob-scene.ts'
import { type CaseOf, lacking, toCases } from './conformance-case.ts'
import { refusedChange } from './refusals.ts'

const declarations: BlobCases = {
  async 'the engine states its capabilities, and has the members that are declared'({ blobs, options }) {
    const { capabilities, abilities = [] } = options
    check.deepEqual(blobs.capabilities, capabilities)
    check.equal(blobs.raiseFence !== undefined, abilities.includes('fences'), 'raiseFence')
    check.equal(blobs.locate !== undefined, abilities.includes('locate'), 'locate')
  },
  async 'conditions that the engine does not claim are refused, and change nothing'(scene) {
    const { blobs } = scene
    const fence = blobs.raiseFence && { name: scene.prefix, token: 1 }
    const { etag } = await scene.put('a', 'old', { fence })
    if (scene.options.capabilities.conditionalWrites) return
    const upload = await blobs.beginUpload(scene.key())
    const parts = [await blobs.putPart(upload, 1, Buffer.from('new'))]
    const uses = [
      () => scene.put('a', 'new', { ifMatch: etag }),
      () => scene.put('b', 'new', { ifAbsent: true }),
      () => blobs.delete(scene.key(), { ifMatch: etag }),
      () => blobs.completeUpload(upload, parts, { ifMatch: etag }),
    ]
    for (const use of uses) await refusedChange(use(), 'missing-guarantee', 'a conditional write')
    check.deepEqual([await scene.names(), await scene.text('a')], [['a'], 'old'])
  },
}

const areas: Readonly<Record<string, BlobCases>> = {
  declarations,
  contents: contentCases,
  reads: readCases,
  keys: keyCases,
  lists: listCases,
  conditions: conditionCases,
  fences: fenceCases,
  uploads: uploadCases,
  arguments: argumentCases,
  calls: callCases,
  faults: faultCases,
}

const holds: Readonly<Record<BlobClaim, (capabilities: BlobCapabilities) => boolean>> = {
  durable: ({ durability }) => durability !== 'memory',
  'conditional-writes': ({ conditionalWrites }) => conditionalWrites,
}

const without: Readonly<Record<BlobAbility, string>> = {
  restart: lacking.restart,
  fences: 'has no raiseFence',
  locate: 'has no locate',
  'any-key': 'takes keys for paths',
}

/** Returns the conformance cases for a blob engine. The fixture's `open` must return a new client each time. */
export function blobConformance(options: BlobConformanceOptions): readonly CaseOf<Blobs, BlobClaim>[] {
  return toCases({ areas, holds, without }, options, (bed, play) => new BlobScene(bed, options).play(play))
}
