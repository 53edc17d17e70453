import type { Blobs } from '../../core/contracts/blobs.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { blockName } from './blob-names.ts'
import { fileKeys } from './file-keys.ts'
import { decodeEntry, decodePack, type Extent, rootId } from './records.ts'
import { readKeys } from './store-view.ts'

const maxDirectories = 32
const maxEntries = 32

interface Witness {
  /** The file's entry, after those of the directories above it. */
  readonly path: readonly KeyValue[]
  readonly extent: Extent
}

/**
 * Rejects with `conflict` when the store has a file with bytes, and `blobs` has nothing at all below the store's `prefix`. A program that
 * wrote there would split the files between two places.
 */
export async function assertRightBlobs(
  store: Store,
  { blobs, prefix }: { readonly blobs: Blobs; readonly prefix: string },
  signal: AbortSignal,
): Promise<void> {
  const witness = await someFile(store, signal)
  if (witness === undefined) return
  const { path, extent } = witness
  const [pack] = 'slot' in extent ? await readKeys(store, [fileKeys.upload(extent.upload)], signal) : []
  const name = pack === undefined ? blockName(extent.upload, 0) : decodePack(pack.value).blob
  // The first list of a folder is slow, so the usual case needs none.
  if ((await blobs.head(prefix + name, { signal })) !== undefined) return
  if ((await blobs.list({ prefix, limit: 1, signal })).blobs.length > 0) return
  const now = await readKeys(
    store,
    path.map(({ key }) => key),
    signal,
  )
  if (path.some(({ modRevision }, i) => now[i]?.modRevision !== modRevision)) return
  throw refusal(
    'conflict',
    "the store has files, but this blob storage has none of their contents. Use the same blobs option or --blobs as the store's other clients. If the contents are permanently lost, remove the files first",
    { reason: 'wrong-blobs' },
  )
}

/** It looks only a little way, and depth first. */
async function someFile(store: Store, signal: AbortSignal): Promise<Witness | undefined> {
  const left = [{ id: rootId, path: [] as readonly KeyValue[] }]
  for (let looked = 0, next = left.pop(); next !== undefined && looked < maxDirectories; next = left.pop()) {
    looked++
    for (const kv of (
      await store.range({ ...fileKeys.entries(next.id), limit: maxEntries, skipCount: true }, { signal })
    ).kvs) {
      const entry = decodeEntry(kv.value)
      const path = [...next.path, kv]
      if (entry.kind === 'directory') left.push({ id: entry.id, path })
      else if (entry.extents[0] !== undefined) return { path, extent: entry.extents[0] }
    }
  }
  return undefined
}
