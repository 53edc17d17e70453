// Rules about the in-sync set of a primary-backup or chain group, also while it moves from `holders` to `members`.
import type { GroupView } from '../machine.ts'
import type { NodeId } from '../raft/types.ts'

/** The smallest in-sync set that may commit: `minInSync`, or all replicas if fewer. New ones count after the move. */
export function minimumOf({ minInSync, members, holders }: GroupView): number {
  return Math.min(minInSync, members.length, holders.length)
}

/** Whether every new member is in sync. */
export function haveArrived({ members, holders, sync }: GroupView): boolean {
  return members.every((id) => holders.includes(id) || sync.inSync.includes(id))
}

/** Whether the move is complete: the leaving replicas are out of the set, so they can never lead again. */
export function hasMoved(view: GroupView): boolean {
  return haveArrived(view) && view.sync.inSync.every((id) => view.members.includes(id))
}

/**
 * Pads `wanted` to the minimum size with replicas of the current set. Commits then wait for an unresponsive replica,
 * but any of the last few may lead when it returns.
 */
export function filledUp(wanted: readonly NodeId[], view: GroupView): readonly NodeId[] {
  const others = view.sync.inSync.filter((id) => !wanted.includes(id))
  return [...wanted, ...others.slice(0, Math.max(0, minimumOf(view) - wanted.length))]
}
