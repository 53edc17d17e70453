import { InOrder } from '../../core/base/in-order.ts'
import { pagesIn } from '../../core/block/range-pages.ts'
import { isAlthingError, ifError } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { ownersOf } from './blob-names.ts'
import type { BlobSpace } from './blob-space.ts'
import { fileKeys, lastPartOf } from './file-keys.ts'
import { type Path, pathText } from './file-path.ts'
import type { FileReader } from './file-reader.ts'
import type { FileCheck } from './file-types.ts'
import { decodeCounter } from './quotas.ts'
import { decodeEntry, type DirectoryEntry, type Entry, type FileEntry, sizeOf, type Span } from './records.ts'
import { countBelow, directoriesAtOnce, eachAtOnce } from './tree-walk.ts'

const maxProblems = 1_000
/** Files that are read at the same time share the reads of their packs. */
const packedAtOnce = 256

export interface FileCheckerParts {
  readonly store: Store
  readonly space: BlobSpace
  readonly reader: FileReader
}

/** What a cluster knows of its blocks without reading them. */
interface KnownDamage {
  /** Uploads with a block that has too few intact copies. */
  readonly uploads: ReadonlySet<string | undefined>
  readonly areNodesAway: boolean
}

const notNow = 'it cannot be read now: too few intact replicas are reachable'

/** One check of a tree, which may be in use: each file has its bytes, and each counter is right. It changes nothing. */
export class FileChecker {
  readonly #store: Store
  readonly #space: BlobSpace
  readonly #reader: FileReader
  readonly #isDeep: boolean
  readonly #signal: AbortSignal
  readonly #found = { files: 0, directories: 0, bytes: 0, problems: [] as FileCheck['problems'][number][] }
  readonly #directories: [Path, DirectoryEntry][] = []
  readonly #files: [Path, FileEntry][] = []
  readonly #reads = new InOrder()
  #damage: Promise<KnownDamage | undefined> | undefined

  constructor({ store, space, reader }: FileCheckerParts, isDeep: boolean, signal: AbortSignal) {
    this.#store = store
    this.#space = space
    this.#reader = reader
    this.#isDeep = isDeep
    this.#signal = signal
  }

  async tree(path: Path, top: DirectoryEntry): Promise<FileCheck> {
    const left = this.#directories
    for (left.push([path, top]); left.length > 0; )
      await eachAtOnce(left.splice(-directoriesAtOnce), (each) => this.#directory(...each), directoriesAtOnce)
    await this.#readFiles()
    this.#found.problems.sort((a, b) => Number(a.path > b.path) - Number(a.path < b.path))
    return this.#found
  }

  async #directory(path: Path, { id, isCounted }: DirectoryEntry): Promise<void> {
    if (isCounted) await this.#noting(path, () => this.#counter(path, id))
    for await (const kvs of pagesIn(this.#store, fileKeys.entries(id), { signal: this.#signal })) {
      for (const { key, value } of kvs) {
        const inner = [...path, lastPartOf(key)]
        await this.#noting(inner, async () => this.#add(inner, decodeEntry(value)))
      }
      if (this.#files.length >= packedAtOnce) await this.#readFiles()
    }
  }

  #add(path: Path, entry: Entry): void {
    if (entry.kind === 'directory') {
      this.#found.directories++
      this.#directories.push([path, entry])
      return
    }
    this.#found.files++
    this.#found.bytes += sizeOf(entry.extents)
    if (entry.extents.length > 0) this.#files.push([path, entry])
  }

  #readFiles(): Promise<void> {
    const files = this.#files.splice(0)
    const read = ([path, file]: [Path, FileEntry]) => this.#noting(path, () => this.#file(path, file))
    const isPacked = ([, { extents }]: [Path, FileEntry]) => extents.every((extent) => 'slot' in extent)
    return this.#reads.run(async () => {
      await eachAtOnce(files.filter(isPacked), read, packedAtOnce)
      await eachAtOnce(
        files.filter((file) => !isPacked(file)),
        read,
      )
    })
  }

  async #file(path: Path, file: FileEntry): Promise<void> {
    const damage = await (this.#damage ??= this.#knownDamage())
    const isSuspect = file.extents.some(({ upload }) => damage?.uploads.has(upload))
    // The read would wait for those nodes.
    if (isSuspect && damage?.areNodesAway === true) return this.#note(path, notNow)
    const spans = this.#isDeep || isSuspect ? [{ start: 0, end: sizeOf(file.extents) }] : lastBytesOf(file)
    try {
      for (const span of spans)
        for await (const chunk of this.#reader.bytes(path, file, span, this.#signal)) void chunk
    } catch (error) {
      // A cluster names only the first of its unreadable blobs.
      if (damage?.areNodesAway !== true || !isAlthingError(error, 'unavailable')) throw error
      this.#note(path, notNow)
    }
  }

  /** `undefined`: there is none, the bytes are not on a cluster, or the caller is no operator. */
  async #knownDamage(): Promise<KnownDamage | undefined> {
    const { blobs, prefix } = await this.#space.bucket()
    const status = await blobs.admin?.status({ signal: this.#signal }).catch(ifError('permission-denied'))
    if (status === undefined || status.unreadable === 0) return undefined
    const own = status.unreadableKeys.filter((key) => key.startsWith(prefix))
    return {
      uploads: new Set(own.map((key) => ownersOf(key.slice(prefix.length))?.upload)),
      areNodesAway: status.nodes.some(({ state }) => state === 'silent' || state === 'dead'),
    }
  }

  async #counter(path: Path, id: string): Promise<void> {
    const signal = this.#signal
    const { kvs, revision } = await this.#store.range({ key: fileKeys.counter(id) }, { signal })
    const counter = kvs[0] && decodeCounter(kvs[0].value)
    if (counter === undefined || counter.pending !== undefined) return
    const { bytes, names } = await countBelow(this.#store, id, { signal, revision })
    if (bytes !== counter.bytes || names !== counter.names)
      this.#note(
        path,
        `it holds ${bytes} bytes and ${names} names, but its quota counters say ${counter.bytes} and ${counter.names}`,
      )
  }

  async #noting(path: Path, check: () => Promise<void>): Promise<void> {
    try {
      await check()
    } catch (error) {
      // Blocks on nodes that are away are `unavailable`. Without the store, the walk itself fails.
      if (isAlthingError(error, 'corrupt') || isAlthingError(error, 'unavailable'))
        this.#note(path, error.message)
      // A file that was replaced meanwhile is no problem.
      else if (!isAlthingError(error, 'conflict')) throw error
    }
  }

  #note(path: Path, problem: string): void {
    if (this.#found.problems.length < maxProblems)
      this.#found.problems.push({ path: pathText(path), problem })
  }
}

function* lastBytesOf({ extents }: FileEntry): Generator<Span> {
  let end = 0
  for (const extent of extents) {
    const last = end + extent.length
    while (end < last) {
      end = 'slot' in extent ? last : Math.min(last, end + extent.blockBytes)
      yield { start: end - 1, end }
    }
  }
}
