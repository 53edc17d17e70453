import { createHash } from 'node:crypto'
import { type ByteString, type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { keySegment } from '../../core/block/names.ts'

const root = '/althing/caches/'

export const entriesPrefix = `${root}entries/`
/** Who loads or writes a value now. */
export const loadsPrefix = `${root}loads/`
export const reportsPrefix = `${root}reports/`
/** Written with each change of any cache: its version numbers them. */
export const changesKey: ByteString = `${root}changes`

const maxKeyChars = 8_192
const maxSegmentChars = 256
const control = /(?=\p{ASCII})\p{Cc}/u

/** Where one cache has its things in the store. */
export class CacheKeys {
  readonly entries: KeySpan
  readonly loads: KeySpan
  readonly tags: KeySpan
  readonly #name: string

  constructor(name: string) {
    this.#name = `${keySegment('name', name)}/`
    this.entries = prefixRange(entriesPrefix + this.#name)
    this.loads = prefixRange(loadsPrefix + this.#name)
    this.tags = prefixRange(`${root}tags/${this.#name}`)
  }

  entry(key: string): ByteString {
    return this.entries.key + segmentOf(key)
  }

  load(key: string): ByteString {
    return this.loads.key + segmentOf(key)
  }

  /** Its value is the job of the key's latest write-behind value, until that is saved. Invalidations leave it alone. */
  unsaved(key: string): ByteString {
    return `${root}unsaved/${this.#name}${segmentOf(key)}`
  }

  /** The entries with a tag: each value is the entry's key as its user gave it. */
  tag(tag: string): KeySpan {
    return prefixRange(`${this.tags.key}${keySegment('tag', tag)}/`)
  }

  tagged(tag: string, key: string): ByteString {
    return this.tag(tag).key + segmentOf(key)
  }
}

/** A key that is long or has control characters, such as a URL or a query, is there by its hash. Names have no colon once they are encoded. */
export function segmentOf(key: string): string {
  if (typeof key !== 'string' || (key.length <= maxSegmentChars && !control.test(key)))
    return keySegment('key', key)
  if (key.length > maxKeyChars || /\p{Surrogate}/u.test(key))
    throw invalidArgument('key', key, `1..${maxKeyChars} characters of well-formed text`)
  return `sha256:${createHash('sha256').update(key).digest('hex')}`
}

/** What changed of a cache, told to all that have it open. */
export interface CacheChange {
  readonly cache: string
  readonly keys?: readonly string[]
  /** The keys have write-behind values that the source lacks. */
  readonly unsaved?: true | undefined
  /** Every load that began before is outdated. */
  readonly loads?: true
  readonly all?: true
  /** A load of this key ended without a value. */
  readonly freed?: string
}

export function decodeChange(value: Uint8Array): CacheChange | undefined {
  const change = objectFromBytes<CacheChange>(value)
  return typeof change?.cache === 'string' ? (change as CacheChange) : undefined
}
