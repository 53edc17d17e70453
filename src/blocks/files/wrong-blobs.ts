import type { Blobs } from '../../core/contracts/blobs.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, Store } from '../../core/contracts/store.ts'
import { blockName } from './blob-names.ts'
import { fileKeys } from './file-keys.ts'
import { decodeEntry, decodePack, type Extent, rootId } from './records.ts'
import { readKeys } from './store-view.ts'

const maxDirectories = 32
const maxEntries = 32

interface SampleFile {
  /** The entries of the file's directories, followed by its own. */
  readonly path: readonly KeyValue[]
  readonly extent: Extent
}

/**
 * Detects that a client was given the wrong blob storage, where its writes would split the files between two places.
 * Rejects with `conflict` if the store has a non-empty file, but `blobs` has nothing below the store's `prefix`.
 */
export async function assertRightBlobs(
  store: Store,
  { blobs, prefix }: { readonly blobs: Blobs; readonly prefix: string },
  signal: AbortSignal,
): Promise<void> {
  const sample = await someFile(store, signal)
  if (sample === undefined) return
  const { path, extent } = sample
  // A small file is in a slot of a shared blob, which the upload's record names. A large one has its own blocks.
  const [pack] = 'slot' in extent ? await readKeys(store, [fileKeys.upload(extent.upload)], signal) : []
  const name = pack === undefined ? blockName(extent.upload, 0) : decodePack(pack.value).blob
  // Try one known blob first, since the first listing of a folder is slow.
  if ((await blobs.head(prefix + name, { signal })) !== undefined) return
  if ((await blobs.list({ prefix, limit: 1, signal })).blobs.length > 0) return
  // The missing blob proves nothing if the file was changed or removed meanwhile.
  const keys = path.map(({ key }) => key)
  const now = await readKeys(store, keys, signal)
  if (path.some(({ modRevision }, i) => now[i]?.modRevision !== modRevision)) return
  throw refusal(
    'conflict',
    "the store has files, but this blob storage has none of their contents. Use the same blobs option or --blobs as the store's other clients. If the contents are permanently lost, remove the files first",
    { reason: 'wrong-blobs' },
  )
}

/** Finds any non-empty file, by a depth-first search of a few directories. */
async function someFile(store: Store, signal: AbortSignal): Promise<SampleFile | undefined> {
  const left = [{ id: rootId, path: [] as readonly KeyValue[] }]
  for (let searched = 0; searched < maxDirectories; searched++) {
    const next = left.pop()
    if (next === undefined) break
    const request = { ...fileKeys.entries(next.id), limit: maxEntries, skipCount: true }
    for (const kv of (await store.range(request, { signal })).kvs) {
      const entry = decodeEntry(kv.value)
      const path = [...next.path, kv]
      if (entry.kind === 'directory') left.push({ id: entry.id, path })
      else if (entry.extents[0] !== undefined) return { path, extent: entry.extents[0] }
    }
  }
  return undefined
}
