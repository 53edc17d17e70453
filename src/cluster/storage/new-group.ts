// The rules for creating a group's storage, which the disk and the memory implementations share.
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { GroupBeginning, RestoredCopy } from './group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { RetiredGroup } from '../wal/retired-groups.ts'

/** The most groups on a node, including retired ones. Each costs a few hundred bytes in every log segment. */
export const maxGroups = 10_000

export function noSuchGroup(id: GroupId): AlthingError {
  return refusal('not-found', `this node has no group ${id}`)
}

/** Throws if the group exists, was removed before, or would exceed the node's limit. */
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

/** A new replica's initial state: empty, except for the vote and last log position of an earlier replica here. */
export function newReplicaState(
  initialConfiguration: GroupBeginning,
  retired: RetiredGroup | undefined,
): RestoredCopy {
  if (retired === undefined) return { hardState: { term: 0, vote: 0 }, entries: [], initialConfiguration }
  const { hardState, last } = retired
  const { model, protocol } = initialConfiguration
  // It starts without voters. With the founders' list, it could elect itself long after the group has moved on.
  return { hardState, entries: [], initialConfiguration: { voters: [], model, protocol }, votingFloor: last }
}
