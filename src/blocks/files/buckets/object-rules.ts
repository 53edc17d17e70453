// How the tree reads as buckets and objects. A bucket is a directory of the root, and a key is a path below it. A directory is the
// empty object `KEY/`, unless it is only implied by the keys below it.
import { type AlthingError, isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { Draft } from '../draft.ts'
import { parsePath, type Path } from '../file-path.ts'
import { addDirectory, conflict, placeOf, removeEntry, type Stamps, writeFile } from '../namespace.ts'
import {
  type Attributes,
  type DirectoryEntry,
  encodeEntry,
  type Entry,
  type Extent,
  sizeOf,
} from '../records.ts'

export interface ObjectName {
  readonly bucket: string
  readonly key: string
}

export interface StoredObject {
  readonly key: string
  readonly size: number
  readonly modifiedMs: number
  readonly attributes: Attributes
  readonly entry: Entry
}

/** Sees the object as it is at the moment of a change, and refuses the change by throwing. It may run many times. */
export type Precondition = (current: StoredObject | undefined) => void

/** Where a key leads. */
export interface Target extends ObjectName {
  readonly path: Path
  readonly isDirectory: boolean
}

/** In each bucket, the directory of the uploads in parts. No key leads there. */
export const uploadsName = '.s3-uploads'

/** Throws `invalid-argument` for a key that a tree cannot hold. */
export function targetOf({ bucket, key }: ObjectName): Target {
  const isDirectory = key.endsWith('/')
  const path = parsePath('key', `/${bucketPath(bucket).join('')}/${isDirectory ? key.slice(0, -1) : key}`)
  if (path[1] === uploadsName)
    throw refusal('invalid-argument', `the name ${uploadsName} is kept for uploads in parts`)
  return { bucket, key, path, isDirectory }
}

/** `undefined` where there can be no such object. */
export function possibleTargetOf(name: ObjectName): Target | undefined {
  try {
    return targetOf(name)
  } catch (error) {
    if (isAlthingError(error, 'invalid-argument')) return undefined
    throw error
  }
}

export function bucketPath(bucket: string): Path {
  try {
    const path = parsePath('bucket', `/${bucket}`)
    if (path.length === 1) return path
  } catch {
    // No directory has such a name.
  }
  throw missing('bucket', bucket)
}

export function missing(what: 'bucket' | 'key' | 'upload', name: string): AlthingError {
  return refusal('not-found', `there is no ${what} ${name}`, { reason: what })
}

export function objectOf(key: string, entry: Entry): StoredObject {
  const [size, modifiedMs] =
    entry.kind === 'file' ? [sizeOf(entry.extents), entry.modifiedMs] : [0, entry.createdMs]
  return { key, size, modifiedMs, attributes: entry.attributes ?? {}, entry }
}

export function bucketAt(draft: Draft, bucket: string): DirectoryEntry {
  const { entry } = placeOf(draft, bucketPath(bucket))
  if (entry?.kind !== 'directory') throw missing('bucket', bucket)
  return entry
}

/** `undefined` also where the path breaks off on the way. */
export function entryIfAny(draft: Draft, path: Path): Entry | undefined {
  try {
    return placeOf(draft, path).entry
  } catch (error) {
    if (isAlthingError(error, 'not-found') || isAlthingError(error, 'conflict')) return undefined
    throw error
  }
}

export function isImplied(entry: Entry | undefined): entry is DirectoryEntry & { role: 'implied' } {
  return entry?.kind === 'directory' && entry.role === 'implied'
}

export function objectAt(draft: Draft, { bucket, key, path, isDirectory }: Target): StoredObject | undefined {
  bucketAt(draft, bucket)
  const entry = entryIfAny(draft, path)
  const isObject = entry !== undefined && (entry.kind === 'directory') === isDirectory && !isImplied(entry)
  return isObject ? objectOf(key, entry) : undefined
}

export function putObject(
  draft: Draft,
  target: Target,
  { extents, attributes }: { readonly extents: readonly Extent[]; readonly attributes: Attributes },
  stamps: Stamps,
): StoredObject {
  const { bucket, key, path, isDirectory } = target
  bucketAt(draft, bucket)
  const place = placeOf(draft, path, stamps, 'implied')
  if (!isDirectory)
    return objectOf(key, writeFile(draft, { path, isAppend: false, attributes }, extents, stamps))
  if (extents.length > 0)
    throw refusal('invalid-argument', "a key that ends with '/' is a directory, and can hold no bytes")
  const before = place.entry ?? addDirectory(draft, place, stamps)
  if (before.kind === 'file') throw conflict('not-a-directory', path, 'is a file, not a directory')
  const entry = { ...before, role: undefined, createdMs: stamps.nowMs(), attributes }
  draft.put(place.key, encodeEntry(entry))
  return objectOf(key, entry)
}

/** A directory stays, as one that the keys below it imply. */
export function removeObject(draft: Draft, target: Target, check: Precondition): void {
  const object = objectAt(draft, target)
  check(object)
  if (object === undefined) return
  const { entry } = object
  if (entry.kind === 'file')
    removeEntry(draft, target.path, { recursive: false, ifMatch: undefined, look: undefined })
  else
    draft.put(
      placeOf(draft, target.path).key,
      encodeEntry({ ...entry, role: 'implied', attributes: undefined }),
    )
}
