import { BTree } from '../../../../core/base/btree.ts'
import { type ByteString, byteStringFromText, prefixEnd } from '../../../../core/base/bytes.ts'
import type { checkListing } from '../../../../core/contracts/blob-arguments.ts'
import type { BlobInfo, BlobList } from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { readAhead } from '../read-ahead.ts'
import type { BlobFiles } from './blob-files.ts'

const readsAtOnce = 16

/** A sorted in-memory index of a blob folder's keys. The first listing builds it, so other programs pay nothing. */
export class KeyIndex {
  readonly #files: BlobFiles
  #blobs: BTree<ByteString, BlobInfo> | undefined
  /** The names of files that have not been read into the index yet. */
  #unread: Set<string> | undefined

  constructor(files: BlobFiles) {
    this.#files = files
  }

  /** Updates the index after a blob's file has changed. Call it within `inTurn` for that file. */
  note(key: string, info: BlobInfo | undefined): void {
    if (info === undefined) this.#blobs?.delete(byteStringFromText(key))
    else
      this.#blobs?.set(byteStringFromText(key), {
        key,
        size: info.size,
        etag: info.etag,
        modifiedMs: info.modifiedMs,
      })
  }

  async list(
    call: BlobCall,
    { prefix, delimiter, after, limit }: ReturnType<typeof checkListing>,
  ): Promise<BlobList> {
    const index = await this.#loaded(call)
    const start = byteStringFromText(prefix)
    const afterBytes = byteStringFromText(after)
    const end = prefixEnd(start) ?? null
    const blobs: BlobInfo[] = []
    const prefixes: string[] = []
    let next: string | undefined
    for (let from = afterBytes < start ? start : `${afterBytes}\0`; ; ) {
      const info = firstOf(index, from, end)
      if (info === undefined) return { blobs, prefixes }
      if (blobs.length + prefixes.length === limit) return { blobs, prefixes, next }
      const at = delimiter === '' ? -1 : info.key.indexOf(delimiter, prefix.length)
      const name = at < 0 ? info.key : info.key.slice(0, at + delimiter.length)
      const bytes = byteStringFromText(name)
      // Skip every key below a common prefix. No UTF-8 text contains the byte 0xff.
      from = bytes + (at < 0 ? '\0' : '\xff')
      if (bytes <= afterBytes) continue
      if (at < 0) blobs.push({ ...info })
      else prefixes.push(name)
      next = name
    }
  }

  /** Finishes building the index. If the call is cancelled, the next one continues. */
  async #loaded(call: BlobCall): Promise<BTree<ByteString, BlobInfo>> {
    this.#blobs ??= new BTree()
    const names = this.#unread ?? new Set(await this.#files.list('keys'))
    this.#unread ??= names
    for await (const _ of readAhead(this.#reads(this.#unread), readsAtOnce)) call.step()
    return this.#blobs
  }

  *#reads(unread: Set<string>): Generator<() => Promise<void>> {
    for (const name of unread) {
      yield () =>
        this.#files.inTurn(`keys/${name}`, async () => {
          // Skip foreign files, such as those that a file manager leaves in each folder.
          const found = /^[0-9a-f]{64}$/.test(name) ? await this.#files.describe(`keys/${name}`) : undefined
          if (found !== undefined) this.note(found.key, found)
          unread.delete(name)
        })
    }
  }
}

function firstOf(
  index: BTree<ByteString, BlobInfo>,
  from: ByteString,
  end: ByteString | null,
): BlobInfo | undefined {
  let first: BlobInfo | undefined
  index.scan(from, end, (info) => {
    first = info
    return false
  })
  return first
}
