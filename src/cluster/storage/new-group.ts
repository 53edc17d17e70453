import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { GroupBeginning, RestoredCopy } from './group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { RetiredGroup } from '../wal/retired-groups.ts'

/** Groups a node can hold, those that it keeps votes of included; each costs a few hundred bytes in every segment of the log. */
export const maxGroups = 10_000

export function noSuchGroup(id: GroupId): AlthingError {
  return refusal('not-found', `this node has no group ${id}`)
}

/** Throws unless the group can be made on a node that has `groups`. */
export function checkNewGroup(
  id: GroupId,
  groups: ReadonlyMap<GroupId, unknown>,
  retired: ReadonlyMap<GroupId, unknown>,
  wasRemoved: boolean,
): void {
  if (groups.has(id) || wasRemoved) {
    const reason = wasRemoved ? 'was removed from this node, and is not used again' : 'exists on this node'
    throw refusal('conflict', `group ${id} ${reason}`)
  }
  const known = new Set([...groups.keys(), ...retired.keys()])
  if (!known.has(id) && known.size >= maxGroups)
    throw refusal('overloaded', `this node has reached its limit of ${maxGroups} groups`)
}

/** What a new copy starts from: nothing, or, where an earlier copy was retired, what is kept of that. */
export function newCopy(initialConfiguration: GroupBeginning, kept: RetiredGroup | undefined): RestoredCopy {
  if (kept === undefined) return { hardState: { term: 0, vote: 0 }, entries: [], initialConfiguration }
  const { hardState, last } = kept
  const { model, protocol } = initialConfiguration
  // With an empty log it could elect itself by the list of the founders, long after the group has moved on.
  return { hardState, entries: [], initialConfiguration: { voters: [], model, protocol }, votingFloor: last }
}
