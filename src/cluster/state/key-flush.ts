import { assert } from '../../core/base/assert.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { EngineRecord } from '../../core/contracts/world.ts'
import type { Changes } from '../../core/model/layered-versions.ts'
import { KeyDirectory } from './key-directory.ts'
import { encodeVersion } from './key-records.ts'
import { fingerprintOf, noRow, pairBytes, writePair } from './key-section.ts'
import { type Address, fingerprintMask, slotOf } from './key-segments.ts'
import { Cursor, SectionRewrite } from './section-rewrite.ts'
import type { StoredVersions } from './stored-versions.ts'

/** One write is about a millisecond of work for the loop. */
const maxWriteSteps = 192
const maxWriteBytes = 256 * 1024

/**
 * Works out the records that follow from one layer's changes: first the versions, then the pages and sections, which die sooner and so get a segment of
 * their own. The old records stay as they are, for the readers of the old directory. The same changes always give the same records.
 */
export class KeyFlush {
  /** Complete once {@link writes} has ended. */
  readonly directory: KeyDirectory
  readonly #old: StoredVersions
  readonly #changes: Changes
  readonly #removed: Iterable<ByteString>
  /** Of the old sections. */
  readonly #patches: Buffer[]
  readonly #victims: Uint8Array | undefined
  /** Of the section at hand. */
  readonly #newRows = new Map<number, Address>()
  #done = 0

  constructor(old: StoredVersions, changes: Changes, removed: Iterable<ByteString>, flushes: number) {
    const { segments, patches } = old.options.directory
    this.directory = new KeyDirectory(flushes, segments.cloneFor(flushes))
    this.#old = old
    this.#changes = changes
    this.#removed = removed
    this.#patches = [...patches]
    this.#victims = segments.chooseVictims()
  }

  /** From 0 to 1. */
  get progress(): number {
    const { added, updated } = this.#changes
    const listed = this.directory.keyCount / Math.max(1, this.#old.size + added.size)
    return (3 * (this.#done / Math.max(1, added.size + updated.size + this.#patches.length)) + listed) / 4
  }

  /** A write may be empty. Throws `corrupt`. */
  *writes(): Generator<EngineRecord[]> {
    const { segments } = this.directory
    let steps = 0
    for (const _ of this.#steps()) {
      if (++steps < maxWriteSteps && segments.unwrittenBytes < maxWriteBytes) continue
      yield segments.takeUnwritten()
      steps = 0
    }
    yield segments.takeUnwritten()
  }

  *#steps(): Generator<void> {
    const { segments } = this.directory
    const { added, updated } = this.#changes
    const updates = new Cursor(updated.values(), ({ key }) => key)
    for (let at = 0; at < this.#patches.length; at++, this.#done++) {
      const end = this.#old.options.directory.sections[at + 1]?.firstKey
      while (updates.isBefore(end)) yield this.#update(at, updates.take())
      if (this.#victims !== undefined) yield* this.#moveOutOf(this.#victims, at)
      yield this.#patch(at)
    }
    const additions: (readonly [ByteString, Address])[] = []
    for (const kv of added.values()) yield void additions.push([kv.key, this.#append(kv)])
    segments.endSegment()
    yield* new SectionRewrite({
      old: this.#old,
      patches: this.#patches,
      victims: this.#victims,
      additions: new Cursor(additions, ([key]) => key),
      removals: new Cursor(this.#removed, (key) => key),
      directory: this.directory,
    }).steps()
    segments.finish(this.#victims)
  }

  #append(kv: KeyValue): Address {
    this.#done++
    return this.directory.segments.append(encodeVersion(kv), fingerprintOf(kv.key))
  }

  #update(at: number, kv: KeyValue): void {
    const section = this.#old.section(at)
    const row = this.#old.rowOf(section, kv.key)
    assert(row !== noRow, 'an updated key is on disk')
    this.directory.segments.release(section.address(row, this.#patches[at] as Buffer))
    this.#newRows.set(row, this.#append(kv))
  }

  *#moveOutOf(victims: Uint8Array, at: number): Generator<void> {
    const { segments } = this.directory
    const section = this.#old.section(at)
    const patches = this.#patches[at] as Buffer
    for (const row of section.rowsInto(victims, patches)) {
      const address = section.address(row, patches)
      if (victims[slotOf(address)] !== 1 || this.#newRows.has(row)) continue
      segments.release(address)
      this.#newRows.set(
        row,
        segments.append(Buffer.from(this.#old.record(address)), address & fingerprintMask),
      )
      yield
    }
  }

  #patch(at: number): void {
    if (this.#newRows.size === 0) return
    const before = this.#patches[at] as Buffer
    const patches = Buffer.allocUnsafeSlow(before.length + this.#newRows.size * pairBytes)
    patches.set(before)
    let pairs = before.length / pairBytes
    for (const [row, address] of this.#newRows) writePair(patches, pairBytes * pairs++, row, address)
    this.#patches[at] = patches
    this.#newRows.clear()
  }
}
