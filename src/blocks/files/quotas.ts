// The counters behind directory quotas. Only a counted directory has one, so writers elsewhere share no key.
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { type Draft, Unprepared } from './draft.ts'
import { fileKeys } from './file-keys.ts'
import { type Path, pathText } from './file-path.ts'
import type { FileUsage } from './file-types.ts'
import { type DirectoryEntry, encodeEntry } from './records.ts'

export interface Totals {
  readonly bytes: number
  readonly names: number
}

export interface Counter extends FileUsage {
  /** The id of a count in progress. Until it ends, the counter holds only the changes since its create revision. */
  readonly pending?: string
}

/** A directory on a path. */
export interface Step {
  readonly key: string
  readonly path: Path
  readonly entry: DirectoryEntry
}

export function decodeCounter(value: Uint8Array): Counter {
  const counter = objectFromBytes<Counter>(value)
  if (Number.isSafeInteger(counter?.bytes) && Number.isSafeInteger(counter?.names)) return counter as Counter
  throw new AlthingError('corrupt', "a directory's quota counter is malformed: its totals are missing")
}

export function counterOf(draft: Draft, { id, isCounted }: DirectoryEntry): Counter | undefined {
  const seen = isCounted ? draft.get(fileKeys.counter(id)) : undefined
  return seen && decodeCounter(seen.value)
}

/** Throws {@link Unprepared} until the directory has been counted. */
export function completeCounterOf(draft: Draft, entry: DirectoryEntry): Counter {
  const counter = counterOf(draft, entry)
  if (counter === undefined || counter.pending !== undefined) throw new Unprepared('count', entry.id)
  return counter
}

/** Starts a count. It rewrites the entry too, so that concurrent changes which missed the counter fail to commit. */
export function beginCount(draft: Draft, { key, entry }: Step, pending: string): void {
  if (counterOf(draft, entry) !== undefined) return
  // A key that this transaction deletes and puts again would keep its create revision.
  if (draft.isWritten(fileKeys.counter(entry.id))) return
  draft.put(key, encodeEntry({ ...entry, isCounted: true }))
  draft.put(fileKeys.counter(entry.id), jsonBytes({ bytes: 0, names: 0, pending }))
}

/** Adds to the counter of each directory on a path. Throws `no-space` if a total grows beyond its quota. */
export function charge(draft: Draft, steps: readonly Step[], added: Totals): void {
  if (added.bytes === 0 && added.names === 0) return
  for (const { entry, path } of steps) {
    const counter = counterOf(draft, entry)
    if (counter === undefined) continue
    const updated = { ...counter, bytes: counter.bytes + added.bytes, names: counter.names + added.names }
    for (const unit of ['bytes', 'names'] as const) {
      const limit = counter.quota?.[unit] ?? Infinity
      if (added[unit] <= 0 || updated[unit] <= limit) continue
      const message = `${pathText(path)} would hold ${updated[unit]} ${unit}, but its quota is ${limit}`
      throw refusal('no-space', message, { reason: 'quota', path: pathText(path), unit, limit })
    }
    draft.put(fileKeys.counter(entry.id), jsonBytes(updated))
  }
}

export function negated({ bytes, names }: Totals): Totals {
  return { bytes: -bytes, names: -names }
}
