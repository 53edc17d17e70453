import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { Pairing, type PairRecord, type Side, sideInStore } from '../../core/block/pairing.ts'
import type { Blobs } from '../../core/contracts/blobs.ts'
import { ifError } from '../../core/contracts/errors.ts'
import { fileBlobsPrefix } from '../../core/contracts/file-marks.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { fileKeys } from './file-keys.ts'

/** Keeps a restored or cloned store from deleting the original's blobs as garbage. A store's own blobs need none. */
export function blobPairing(store: Store, world: World, blobs: Blobs, identity: string): Pairing | undefined {
  if (blobs.place === undefined) return undefined
  return new Pairing({
    world,
    store: sideInStore(store, fileKeys.pair),
    // Outside the store's prefix, which must be empty in a wrong bucket.
    part: sideInBlob(blobs, `${fileBlobsPrefix()}${identity}.owner`),
    title: 'garbage collection has stopped: the blob storage',
    remedy:
      "Give a clone its own copy of the blobs, or the original will delete the clone's new files. Once no other store uses them, run `althing files adopt`",
    isImmutable: true,
    isUnattended: true,
  })
}

/** A late write can only set the record back, which the next renewal repairs. So it needs no conditional writes. */
function sideInBlob(blobs: Blobs, key: string): Side {
  return async () => {
    const content = await blobs.get(key).catch(ifError('not-found'))
    const chunks: Uint8Array[] = []
    for await (const chunk of content?.body ?? []) chunks.push(Uint8Array.from(chunk))
    return {
      record: objectFromBytes(Buffer.concat(chunks)) as PairRecord | undefined,
      incarnation: blobs.place || undefined,
      replace: (record) => blobs.put(key, jsonBytes(record)).then(() => true),
    }
  }
}
