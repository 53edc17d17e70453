// The entries of a replicated cache, and how two members' versions of a key are merged.
import { joinVersions } from '../../../protocols/clocks/dotted-versions.ts'
import { type HybridTimestamp, hybridWallMs } from '../../../protocols/clocks/hybrid-clock.ts'

/** One write, identified by its writer and its timestamp. */
export interface Version {
  readonly writer: string
  readonly stamp: HybridTimestamp
  /** The value as JSON, or `undefined` for a delete. */
  readonly text: string | undefined
}

// One member's knowledge of a key. `seen` is a vector clock in hybrid timestamps: the last write of each writer that
// this entry accounts for. So the age of its parts is known, and those of departed writers can be dropped.
export interface Entry {
  readonly seen: ReadonlyMap<string, HybridTimestamp>
  /** Newest first, and never empty. If there are several, they were written concurrently. */
  readonly versions: readonly [Version, ...Version[]]
}

/** The entry after a write that supersedes all of `before`. */
export function overwrite(before: Entry | undefined, version: Version): Entry {
  return { seen: new Map(before?.seen).set(version.writer, version.stamp), versions: [version] }
}

/** Merges two members' entries. */
export function join(a: Entry, b: Entry): Entry {
  return joinVersions<Version>(a, b) as Entry
}

/** Drops everything written up to `floor`. No member still holds a version that those parts of the clock describe. */
export function forget({ seen, versions }: Entry, floor: HybridTimestamp): Entry | undefined {
  const [newest, ...others] = versions
  if (newest.stamp <= floor) return undefined
  return {
    seen: new Map([...seen].filter(([, stamp]) => stamp > floor)),
    versions: [newest, ...others.filter(({ stamp }) => stamp > floor)],
  }
}

export function writtenMs({ versions }: Entry): number {
  return hybridWallMs(versions[0].stamp)
}
