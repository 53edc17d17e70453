// The store keys of caches, and the change notice that each write sends to all processes.
import { createHash } from 'node:crypto'
import { type ByteString, type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { keySegment } from '../../core/block/names.ts'

const root = '/althing/caches/'

export const entriesPrefix = `${root}entries/`
/** A key here is the claim of the process that is loading or writing a value. */
export const loadsPrefix = `${root}loads/`
export const reportsPrefix = `${root}reports/`
/** Every change of any cache writes this key, so its version numbers the changes. */
export const changesKey: ByteString = `${root}changes`

const maxKeyChars = 8_192
const maxSegmentChars = 256
const controlCharacter = /(?=\p{ASCII})\p{Cc}/u

/** The store keys of one cache. */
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

  /** Holds the id of the job that saves the key's latest write-behind value. Invalidations leave it alone. */
  unsaved(key: string): ByteString {
    return `${root}unsaved/${this.#name}${segmentOf(key)}`
  }

  /** The index of the entries with a tag. Each value is an entry's key as the user gave it. */
  tag(tag: string): KeySpan {
    return prefixRange(`${this.tags.key}${keySegment('tag', tag)}/`)
  }

  tagged(tag: string, key: string): ByteString {
    return this.tag(tag).key + segmentOf(key)
  }
}

/** A key that is long or has control characters is stored by its hash. No encoded key has a colon, so none collide. */
export function segmentOf(key: string): string {
  if (typeof key !== 'string' || (key.length <= maxSegmentChars && !controlCharacter.test(key)))
    return keySegment('key', key)
  if (key.length > maxKeyChars || /\p{Surrogate}/u.test(key))
    throw invalidArgument('key', key, `1..${maxKeyChars} characters of well-formed text`)
  return `sha256:${createHash('sha256').update(key).digest('hex')}`
}

/** A change to one cache, announced to all processes that have it open. */
export interface CacheChange {
  readonly cache: string
  readonly keys?: readonly string[]
  /** True if the keys have write-behind values that the source lacks. */
  readonly unsaved?: true | undefined
  /** True if every load that began earlier is outdated. */
  readonly loads?: true
  readonly all?: true
  /** A load of this key ended without a value. */
  readonly freed?: string
}

export function decodeChange(value: Uint8Array): CacheChange | undefined {
  const change = objectFromBytes<CacheChange>(value)
  return typeof change?.cache === 'string' ? (change as CacheChange) : undefined
}
