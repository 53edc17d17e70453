// The rules that all stores of blobs share: the order of keys, the pages of a listing, and the shape of results.
import { bytesFromText, compareBytes } from '../../core/base/bytes.ts'
import type { BlobFence, BlobInfo, BlobList, BlobPart, BlobUpload } from '../../core/contracts/blobs.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'

/** The options of a listing, with their defaults filled in. */
export interface Listing {
  readonly prefix: string
  /** The empty string means no delimiter. */
  readonly delimiter: string
  /** Only keys and prefixes greater than this are listed. */
  readonly after: string
  readonly limit: number
}

/** The "folder" under which a listing groups a key: its start, through the first delimiter after the prefix. */
export function commonPrefixOf(key: string, { prefix, delimiter }: Listing): string | undefined {
  const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length)
  return at < 0 ? undefined : key.slice(0, at + delimiter.length)
}

/** Collects one page of a listing. Add blobs and common prefixes in the order of their names. */
export class BlobPage {
  /** The name that was added last, or else the listing's `after`. */
  last: string
  readonly #blobs: BlobInfo[] = []
  readonly #prefixes: string[] = []

  constructor({ after }: Listing) {
    this.last = after
  }

  get size(): number {
    return this.#blobs.length + this.#prefixes.length
  }

  /** Adds a blob, or without `info` a common prefix. */
  add(name: string, info: BlobInfo | undefined): void {
    if (info === undefined) this.#prefixes.push(name)
    else this.#blobs.push(info)
    this.last = name
  }

  finish({ hasMore }: { readonly hasMore: boolean }): BlobList {
    return { blobs: this.#blobs, prefixes: this.#prefixes, ...(hasMore && { next: this.last }) }
  }
}

/** Compares keys by their UTF-8 bytes. JavaScript's `<` compares UTF-16 units, which gives another order. */
export function compareKeys(a: string, b: string): number {
  return compareBytes(bytesFromText(a), bytesFromText(b))
}

/** Orders uploads by key, and then by start time. */
export function compareUploads(a: BlobUpload, b: BlobUpload): number {
  return compareKeys(a.key, b.key) || a.startedMs - b.startedMs
}

/** Drops the fields that an adapter keeps with a part for its own use. */
export function publicPart({ number, size, etag, modifiedMs }: BlobPart): BlobPart {
  return { number, size, etag, modifiedMs }
}

export function staleFence(fence: BlobFence, current: number, details?: { token: number }): AlthingError {
  const message = `fencing token ${fence.token} of ${fence.name} is stale; the current token is ${current}`
  return refusal('stale-token', message, details)
}
