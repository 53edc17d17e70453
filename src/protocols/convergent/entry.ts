// The versions of one key in a leaderless group, and the rule by which two replicas merge them.
import type { ByteString } from '../../core/base/bytes.ts'
import { hasSeen, holds, joinVersions } from '../clocks/dotted-versions.ts'
import type { NodeId } from '../raft/types.ts'
import type { Causes } from './causes.ts'
import { type Stamps, stampOf } from './stamps.ts'

/** Identifies one write: the replica that accepted it, and its stamp. */
export interface WriteId {
  readonly writer: NodeId
  readonly stamp: number
}

export interface Version extends WriteId {
  /** `undefined` marks a tombstone. */
  readonly value: Uint8Array | undefined
  /** The writes that the client had seen when it made this one. */
  readonly after: Causes
}

/** A replica's state for one key. */
export interface Entry {
  /** For each writer, its last write that these versions reflect. */
  readonly seen: Stamps
  /** Newest first, never empty. */
  readonly versions: readonly Version[]
  /** If false, the last writer wins. Each entry carries it, so a replica can merge before it knows the settings. */
  readonly keepsSiblings: boolean
}

export type Item = readonly [key: ByteString, entry: Entry]

export interface Merge {
  /** The merged entry: `undefined` if no version survives, or `own` itself if nothing changed. */
  readonly entry: Entry | undefined
  /** Whether each side had a version that the other had not seen. */
  readonly isConflict: boolean
}

export function newest({ versions }: Entry): Version {
  return versions[0] as Version
}

export function isAmong({ writer, stamp }: WriteId, known: Stamps): boolean {
  return stamp <= stampOf(known, writer)
}

/** Whether the entry has a version that a replica with `known` may lack. */
export function isNews(entry: Entry, known: Stamps): boolean {
  return entry.versions.some((version) => !isAmong(version, known))
}

/** Merges two replicas' entries. A version that `known` covers but `own` lacks was replaced here, and stays out. */
export function mergeEntries(own: Entry | undefined, other: Entry, known: Stamps): Merge {
  const alive = other.versions.filter(
    (version) => !isAmong(version, known) || (own !== undefined && holds(own, version)),
  )
  if (own === undefined)
    return { entry: alive.length === 0 ? undefined : { ...other, versions: alive }, isConflict: false }
  const hasNews = alive.some((version) => !hasSeen(own, version))
  const { seen, versions } = joinVersions<Version>(own, { seen: other.seen, versions: alive })
  if (!hasNews && versions.length === own.versions.length) return { entry: own, isConflict: false }
  if (versions.length === 0) return { entry: undefined, isConflict: false }
  const { keepsSiblings } = own
  return {
    entry: { seen, versions: keepsSiblings ? versions : versions.slice(0, 1), keepsSiblings },
    isConflict: hasNews && own.versions.some((version) => !hasSeen(other, version)),
  }
}

export function bytesOf([key, { versions }]: Item): number {
  // A cause takes about 12 bytes.
  let bytes = key.length
  for (const { value, after } of versions) bytes += (value?.byteLength ?? 0) + 12 * after.length
  return bytes
}
