// Parses etcd's version, and says which of its known bugs a version has.
import { refusal } from '../../core/contracts/errors.ts'

export type ServerVersion = readonly [major: number, minor: number, patch: number]

/** The first version with fragmented watches, lease comparisons and nested transactions. */
const oldest: ServerVersion = [3, 4, 0]

/**
 * The oldest version that reports itself only to root, as 3.4.42 to 3.4.45, 3.5.28 to 3.5.31 and 3.6.0 to 3.6.11 do.
 * It is assumed after a denial, although that may also come from a proxy.
 */
export const assumedWhenHidden: ServerVersion = [3, 4, 42]

/** Throws `incompatible-peer` if the server is too old, or the text is not a version. */
export function parseServerVersion(text: string): ServerVersion {
  const match = /^(\d+)\.(\d+)\.(\d+)/.exec(text)
  const version = (match ?? []).slice(1).map(Number) as unknown as ServerVersion
  if (match !== null && isAtLeast(version, oldest)) return version
  throw refusal(
    'incompatible-peer',
    `the server says that it is etcd '${text}', but must be ${oldest.join('.')} or later`,
    { version: text },
  )
}

/** Whether progress reports never overtake earlier events (https://github.com/etcd-io/etcd/issues/15220). */
export function reportsProgressInOrder(version: ServerVersion): boolean {
  return hasFix(version, [3, 4, 25], [3, 5, 8])
}

/**
 * Whether a leader that was deposed during a stall leaves the leases to its successor. An older one revokes those
 * that it believes expired, although they were renewed (https://github.com/etcd-io/etcd/issues/15247).
 */
export function leavesLeasesToSuccessor(version: ServerVersion): boolean {
  return hasFix(version, [3, 4, 31], [3, 5, 13])
}

/** Whether a watch with an expired token is told so. An older server reports a missing permission instead. */
export function reportsStaleTokens(version: ServerVersion): boolean {
  return hasFix(version, [3, 4, 22], [3, 5, 6])
}

/** Whether a stalled member may serve stale reads (https://github.com/etcd-io/etcd/issues/20418). */
export function mayServeStaleReads(version: ServerVersion): boolean {
  const [, minor] = version
  if (minor === 4) return !isAtLeast(version, [3, 4, 42])
  return !isAtLeast(version, minor === 5 ? [3, 5, 28] : [3, 6, 9])
}

function hasFix(version: ServerVersion, fixIn34: ServerVersion, laterFix: ServerVersion): boolean {
  const [major, minor] = version
  return isAtLeast(version, major === 3 && minor === 4 ? fixIn34 : laterFix)
}

function isAtLeast(version: ServerVersion, bound: ServerVersion): boolean {
  for (let i = 0; i < 3; i++) {
    const difference = (version[i] as number) - (bound[i] as number)
    if (difference !== 0) return difference > 0
  }
  return true
}
