import { joinVersions } from '../../../protocols/clocks/dotted-versions.ts'
import { type HybridTimestamp, hybridWallMs } from '../../../protocols/clocks/hybrid-clock.ts'

/** One write: its writer and its time name it. */
export interface Version {
  readonly writer: string
  readonly stamp: HybridTimestamp
  /** The value as JSON; `undefined`: it was deleted. */
  readonly text: string | undefined
}

/**
 * What a member knows of a key. `seen` is a vector clock that counts in hybrid timestamps: the last write of each writer that this entry takes into account. So one can tell from a clock how old its
 * parts are, and drop those of writers that are gone.
 */
export interface Entry {
  readonly seen: ReadonlyMap<string, HybridTimestamp>
  /** Newest first, never empty. More than one: they were written without knowledge of each other. */
  readonly versions: readonly [Version, ...Version[]]
}

/** A write that knows all of `before`. */
export function overwrite(before: Entry | undefined, version: Version): Entry {
  return { seen: new Map(before?.seen).set(version.writer, version.stamp), versions: [version] }
}

/** What two members know together. */
export function join(a: Entry, b: Entry): Entry {
  return joinVersions<Version>(a, b) as Entry
}

/** Without all that was written up to `floor`: nobody holds a version any more that these parts of the clock could tell of. */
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
