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

/** These limits make one write about a millisecond of work for the event loop. */
const maxWriteSteps = 192
const maxWriteBytes = 256 * 1024

/**
 * Computes the records that one flush writes to a store's key files (see `key-records.ts`). First come the versions:
 * keys with their values. Then come the pages and sections that index them, which are replaced sooner and so get
 * their own segment. The old records stay intact for readers of the old directory. The same changes always give the
 * same records, so a flush can be repeated after a crash.
 */
export class KeyFlush {
  /** The new directory, which is complete once {@link writes} has ended. */
  readonly directory: KeyDirectory
  readonly #old: StoredVersions
  readonly #changes: Changes
  readonly #removed: Iterable<ByteString>
  /** For each old section, its patches: the rows that point to a newer version. This flush's are included. */
  readonly #patches: Buffer[]
  /** Has a 1 for each segment that garbage collection empties. Its live records are moved, to free its space. */
  readonly #victims: Uint8Array | undefined
  /** The new address of each changed row in the current section. */
  readonly #newRows = new Map<number, Address>()
  #stepsDone = 0

  constructor(old: StoredVersions, changes: Changes, removed: Iterable<ByteString>, flushes: number) {
    const { segments, patches } = old.options.directory
    this.directory = new KeyDirectory(flushes, segments.cloneFor(flushes))
    this.#old = old
    this.#changes = changes
    this.#removed = removed
    this.#patches = [...patches]
    this.#victims = segments.chooseVictims()
  }

  /** The flush's progress, from 0 to 1. */
  get progress(): number {
    const { added, updated } = this.#changes
    const listed = this.directory.keyCount / Math.max(1, this.#old.size + added.size)
    const written = this.#stepsDone / Math.max(1, added.size + updated.size + this.#patches.length)
    // Writing the versions counts as three quarters of the work, and listing their keys as the rest.
    return (3 * written + listed) / 4
  }

  /** Yields the records in batches, which may be empty. Throws `corrupt`. */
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

  /** Writes the updated, moved and added versions, then the sections. Each `yield` is a chance to pause. */
  *#steps(): Generator<void> {
    const { segments } = this.directory
    const { added, updated } = this.#changes
    const updates = new Cursor(updated.values(), ({ key }) => key)
    for (let sectionIndex = 0; sectionIndex < this.#patches.length; sectionIndex++, this.#stepsDone++) {
      const end = this.#old.options.directory.sections[sectionIndex + 1]?.firstKey
      while (updates.isBefore(end)) yield this.#update(sectionIndex, updates.take())
      if (this.#victims !== undefined) yield* this.#moveOutOf(this.#victims, sectionIndex)
      yield this.#addPatches(sectionIndex)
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
    this.#stepsDone++
    return this.directory.segments.append(encodeVersion(kv), fingerprintOf(kv.key))
  }

  #update(sectionIndex: number, kv: KeyValue): void {
    const section = this.#old.section(sectionIndex)
    const row = this.#old.rowOf(section, kv.key)
    assert(row !== noRow, 'an updated key is on disk')
    this.directory.segments.release(section.address(row, this.#patches[sectionIndex] as Buffer))
    this.#newRows.set(row, this.#append(kv))
  }

  *#moveOutOf(victims: Uint8Array, sectionIndex: number): Generator<void> {
    const { segments } = this.directory
    const section = this.#old.section(sectionIndex)
    const patches = this.#patches[sectionIndex] as Buffer
    for (const row of section.rowsInto(victims, patches)) {
      const address = section.address(row, patches)
      if (victims[slotOf(address)] !== 1 || this.#newRows.has(row)) continue
      segments.release(address)
      const record = Buffer.from(this.#old.record(address))
      this.#newRows.set(row, segments.append(record, address & fingerprintMask))
      yield
    }
  }

  #addPatches(sectionIndex: number): void {
    if (this.#newRows.size === 0) return
    const before = this.#patches[sectionIndex] as Buffer
    const patches = Buffer.allocUnsafeSlow(before.length + this.#newRows.size * pairBytes)
    patches.set(before)
    let pairs = before.length / pairBytes
    for (const [row, address] of this.#newRows) writePair(patches, pairBytes * pairs++, row, address)
    this.#patches[sectionIndex] = patches
    this.#newRows.clear()
  }
}
