import { pagesIn } from '../../../core/block/range-pages.ts'
import type { Change, Draft } from '../draft.ts'
import { fileKeys, lastPartOf } from '../file-keys.ts'
import type { Path } from '../file-path.ts'
import type { FileService } from '../file-service.ts'
import type { FileData } from '../file-types.ts'
import { addDirectory, conflict, directoryAt, type Look, placeOf, removeEntry } from '../namespace.ts'
import { type Attributes, decodeEntry, encodeEntry, type Extent, type Span } from '../records.ts'
import { type Listing, listKeys, type ObjectList } from './key-walk.ts'
import {
  asideOf,
  asidePath,
  bucketAt,
  bucketPath,
  entryIfAny,
  isImplied,
  type ObjectName,
  objectAt,
  objectOf,
  type Precondition,
  putObject,
  removeObject,
  type StoredObject,
  type Target,
  targetOf,
  uploadsName,
} from './object-rules.ts'
import { treeParts, type TreeParts } from './tree-parts.ts'

export interface NewObject {
  readonly data: FileData
  /** The last call comes after the last byte, so they may hold its digest. */
  attributes(): Attributes
  readonly check: Precondition
}

/** The files of a service as buckets and objects, for one request. A `not-found` says in `details.reason` what is missing. */
export class Buckets {
  readonly parts: TreeParts
  readonly signal: AbortSignal

  constructor(files: FileService, signal: AbortSignal) {
    this.parts = files[treeParts]()
    this.signal = signal
  }

  /** In the order of their names, which are the keys. */
  async *all(): AsyncGenerator<StoredObject> {
    const root = await this.look((draft) => directoryAt(draft, []).entry)
    for await (const each of this.entries(root.id)) if (each.entry.kind === 'directory') yield each
  }

  async head(bucket: string): Promise<Attributes> {
    return (await this.look((draft) => bucketAt(draft, bucket))).attributes ?? {}
  }

  /** False when it is there already. */
  create(bucket: string, attributes: Attributes): Promise<boolean> {
    return this.change((draft) => {
      const place = placeOf(draft, bucketPath(bucket))
      if (place.entry?.kind === 'file')
        throw conflict('not-a-directory', place.path, 'is a file, not a directory')
      if (place.entry !== undefined) return false
      draft.put(place.key, encodeEntry({ ...addDirectory(draft, place, this.parts.stamps), attributes }))
      return true
    })
  }

  /** With its uploads. `conflict` (`not-empty`) while it has an object. */
  async drop(bucket: string): Promise<void> {
    const path = bucketPath(bucket)
    const { objects } = await this.list(bucket, { prefix: '', delimiter: '', after: '', limit: 1 })
    if (objects.length > 0) throw conflict('not-empty', path, 'is not empty')
    await this.removeDirectory([...path, uploadsName], true, () => true)
    await this.#clear(path, true)
    await this.removeDirectory(path, false, (draft) => bucketAt(draft, bucket) !== undefined)
  }

  async list(bucket: string, listing: Listing): Promise<ObjectList> {
    const places = await this.look((draft) => ({
      tree: bucketAt(draft, bucket),
      aside: asideOf(draft, bucket),
    }))
    return await listKeys(this.parts.store, places, listing, this.signal)
  }

  async find(name: ObjectName): Promise<StoredObject | undefined> {
    const target = targetOf(name)
    return await this.look((draft) => objectAt(draft, target))
  }

  /** Of this version. */
  async *bytes(
    bucket: string,
    { key, entry, isAside }: StoredObject,
    span: Span,
  ): AsyncGenerator<Uint8Array> {
    const path = (isAside === true ? undefined : targetOf({ bucket, key }).path) ?? asidePath({ bucket, key })
    if (entry.kind === 'file') yield* this.parts.reader.bytes(path, entry, span, this.signal)
  }

  /** A put that cannot succeed is refused before its first byte is read. */
  async put(name: ObjectName, object: NewObject): Promise<StoredObject> {
    const target = targetOf(name)
    const place = (draft: Draft, extent?: Extent): StoredObject => {
      object.check(objectAt(draft, target))
      const content = { extents: extent === undefined ? [] : [extent], attributes: object.attributes() }
      return putObject(draft, target, content, this.parts.stamps)
    }
    await this.prepare(target, place)
    return await this.parts.changing(this.signal, (signal) =>
      this.parts.writes.store(object.data, place, signal),
    )
  }

  /** Each by itself, and as few transactions as possible. A key that is not there is no failure. */
  async remove(
    bucket: string,
    objects: readonly { readonly key: string; readonly check: Precondition }[],
  ): Promise<PromiseSettledResult<void>[]> {
    const emptied = new Map<string, Path>()
    const results = await Promise.allSettled(
      objects.map(async ({ key, check }) => {
        const target = targetOf({ bucket, key })
        for (const path of await this.change((draft) => removeObject(draft, target, check)))
          emptied.set(path.join('/'), path)
      }),
    )
    await Promise.all([...emptied.values()].map((path) => this.prune(path)))
    return results
  }

  /** Tries a put out. Implied directories that hold no object are invisible, so they make way for a file. */
  async prepare({ path, isDirectory }: Target, put: Change<unknown>): Promise<void> {
    const isInTheWay = await this.look((draft) => {
      const found = path !== undefined && !isDirectory && isImplied(entryIfAny(draft, path))
      put(draft)
      return found
    })
    if (isInTheWay && path !== undefined) await this.#clear(path, false)
  }

  /** Removes the directory and those above it, as far as they are implied and empty. Never rejects: no key shows one that is left. */
  async prune(path: Path): Promise<void> {
    for (let length = path.length; length > 1; length--)
      if (!(await this.#removeImplied(path.slice(0, length), false).catch(() => false))) return
  }

  async look<T>(look: Change<T>): Promise<T> {
    return (await this.parts.committer.read(look, this.signal)).seen
  }

  change<T>(change: Change<T>): Promise<T> {
    return this.parts.changing(this.signal, (signal) => this.parts.committer.submit({ change }, signal))
  }

  /** Of a directory, with their names as keys. */
  async *entries(directory: string): AsyncGenerator<StoredObject> {
    for await (const kvs of pagesIn(this.parts.store, fileKeys.entries(directory), { signal: this.signal }))
      for (const { key, value } of kvs) yield objectOf(lastPartOf(key), decodeEntry(value))
  }

  /** False when it is not there, or not meant. */
  removeDirectory(path: Path, recursive: boolean, isMeant: Change<boolean>): Promise<boolean> {
    const change = (draft: Draft, look: Look | undefined): boolean =>
      isMeant(draft) && removeEntry(draft, path, { recursive, ifMatch: undefined, look })
    return this.parts.changing(this.signal, (signal) => this.parts.directories.run(path, change, signal))
  }

  /** Removes implied directories from below, until it meets anything else. */
  async #clear(path: Path, withQuotas: boolean): Promise<boolean> {
    const entry = await this.look((draft) => entryIfAny(draft, path))
    if (entry?.kind !== 'directory') return entry === undefined
    for await (const below of this.entries(entry.id))
      if (!isImplied(below.entry) || !(await this.#clear([...path, below.key], withQuotas))) return false
    return await this.#removeImplied(path, withQuotas)
  }

  #removeImplied(path: Path, withQuotas: boolean): Promise<boolean> {
    return this.removeDirectory(path, false, (draft) => {
      const entry = entryIfAny(draft, path)
      return isImplied(entry) && (withQuotas || !entry.isCounted)
    })
  }
}
