import { BTree } from '../../../../core/base/btree.ts'
import { type ByteString, byteStringFromText, prefixEnd } from '../../../../core/base/bytes.ts'
import type { checkListing } from '../../../../core/contracts/blob-arguments.ts'
import type { BlobInfo, BlobList } from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { readAhead } from '../read-ahead.ts'
import type { BlobFiles } from './blob-files.ts'

const readsAtOnce = 16

/** The keys in order, for lists. The first list reads it from the files, so a program that never lists pays nothing. */
export class KeyIndex {
  readonly #files: BlobFiles
  #blobs: BTree<ByteString, BlobInfo> | undefined
  /** Names of files that `#blobs` may lack. */
  #unread: Set<string> | undefined

  constructor(files: BlobFiles) {
    this.#files = files
  }

  /** To be called in the turn of the blob's file, when that has changed. */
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
    const behind = byteStringFromText(after)
    const end = prefixEnd(start) ?? null
    const blobs: BlobInfo[] = []
    const prefixes: string[] = []
    let next: string | undefined
    for (let from = behind < start ? start : `${behind}\0`; ; ) {
      const info = firstOf(index, from, end)
      if (info === undefined) return { blobs, prefixes }
      if (blobs.length + prefixes.length === limit) return { blobs, prefixes, next }
      const at = delimiter === '' ? -1 : info.key.indexOf(delimiter, prefix.length)
      const name = at < 0 ? info.key : info.key.slice(0, at + delimiter.length)
      const bytes = byteStringFromText(name)
      // UTF-8 has no byte 0xff.
      from = bytes + (at < 0 ? '\0' : '\xff')
      if (bytes <= behind) continue
      if (at < 0) blobs.push({ ...info })
      else prefixes.push(name)
      next = name
    }
  }

  /** A call that is given up leaves the rest to the next. */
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
          // Such as what a file manager leaves in each folder.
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
