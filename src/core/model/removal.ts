import type { BTree } from '../base/btree.ts'
import type { ByteString } from '../base/bytes.ts'
import type { KeyValue, WatchEvent } from '../contracts/store.ts'
import { type LayeredVersions, walkKeys } from './layered-versions.ts'
import { StateDigest } from './state-digest.ts'
import { versionBytes } from './store-size.ts'
import { type KeySpan, overlap } from './key-span.ts'

const stepBytes = 64 * 1024

/** A large range delete in a disk-backed store. Its keys are read on demand, from a snapshot taken before it. */
export class Removal {
  readonly size: number
  /** The digest of the deleted versions. It is complete once {@link sumUp} returns true. */
  readonly digest = new StateDigest()
  readonly #before: LayeredVersions
  readonly #span: KeySpan
  /** The deleted keys. If absent, all keys of the span are deleted. */
  readonly #keys: BTree<ByteString, true> | undefined
  readonly #bytesEach: number
  readonly #summed = { count: 0, bytes: 0, next: '' }

  /** `bytesEach` is the estimated size of a deleted version. */
  constructor(before: LayeredVersions, span: KeySpan, bytesEach: number, keys?: BTree<ByteString, true>) {
    this.#before = before
    this.#span = span
    this.#keys = keys
    this.#bytesEach = bytesEach
    this.size = this.count(span)
  }

  /** The size of the deleted versions in bytes. It is an estimate until {@link sumUp} returns true. */
  get bytes(): number {
    return this.#summed.bytes + (this.size - this.#summed.count) * this.#bytesEach
  }

  /** Counts the deleted keys in a range. */
  count(within: KeySpan): number {
    const span = overlap(this.#span, within)
    return span === undefined ? 0 : (this.#keys ?? this.#before).count(span.key, span.end)
  }

  /** Iterates over the deleted versions in a range. */
  versions(within: KeySpan, isDescending = false): Iterable<KeyValue> {
    const span = overlap(this.#span, within)
    return span === undefined ? [] : this.#before.walk(span, isDescending, this.#keys, true)
  }

  /** Yields the delete events in a range. Values are read only if `wantsPrevious` is set. */
  *events(within: KeySpan, modRevision: number, wantsPrevious: boolean): Generator<WatchEvent> {
    const span = overlap(this.#span, within)
    if (span === undefined) return
    if (wantsPrevious)
      for (const previous of this.#summing(within))
        yield { type: 'delete', key: previous.key, modRevision, previous }
    else
      for (const key of walkKeys(this.#keys ?? this.#before, span)) yield { type: 'delete', key, modRevision }
  }

  /** Adds the next batch of deleted versions to the size and checksum. Returns true when all have been read. */
  sumUp(): boolean {
    const summed = this.#summed
    if (summed.count === this.size) return true
    const until = summed.bytes + stepBytes
    for (const _ of this.#summing({ key: summed.next, end: null })) if (summed.bytes >= until) return false
    return true
  }

  /** Walks the versions, and adds those that the sums still lack, which saves reading them again. */
  *#summing(within: KeySpan): Generator<KeyValue> {
    const summed = this.#summed
    const leavesNoGap = within.key <= summed.next
    for (const kv of this.versions(within)) {
      if (leavesNoGap && kv.key >= summed.next) {
        this.digest.addVersion(kv)
        summed.count++
        summed.bytes += versionBytes(kv)
        summed.next = `${kv.key}\u0000`
      }
      yield kv
    }
  }
}
