import { BTree } from '../../../../core/base/btree.ts'
import { type ByteString, byteStringFromText, prefixEnd } from '../../../../core/base/bytes.ts'
import type { BlobInfo, BlobList } from '../../../../core/contracts/blobs.ts'
import type { BlobCall } from '../blob-calls.ts'
import { BlobPage, commonPrefixOf, type Listing } from '../../blob-rules.ts'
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
    if (info === undefined) return void this.#blobs?.delete(byteStringFromText(key))
    const { size, etag, modifiedMs } = info
    this.#blobs?.set(byteStringFromText(key), { key, size, etag, modifiedMs })
  }

  async list(call: BlobCall, listing: Listing): Promise<BlobList> {
    const index = await this.#loaded(call)
    const prefix = byteStringFromText(listing.prefix)
    const after = byteStringFromText(listing.after)
    const end = prefixEnd(prefix) ?? null
    const page = new BlobPage(listing)
    for (let from = after < prefix ? prefix : `${after}\0`; ;) {
      const info = firstOf(index, from, end)
      if (info === undefined || page.size === listing.limit)
        return page.finish({ hasMore: info !== undefined })
      const commonPrefix = commonPrefixOf(info.key, listing)
      const name = commonPrefix ?? info.key
      const nameBytes = byteStringFromText(name)
      // Skip every key below a common prefix. No UTF-8 text contains the byte 0xff.
      from = nameBytes + (commonPrefix === undefined ? '\0' : '\xff')
      if (nameBytes > after) page.add(name, commonPrefix === undefined ? { ...info } : undefined)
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
